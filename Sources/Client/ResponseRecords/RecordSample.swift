import Glibc
public import JSON
import Platform
import Primitives
import Tables
import TextInput

/// Records drawn at random from a file: JSON documents or lines, or one saved stream of events.
public struct RecordSample {
    public struct Entry {
        public let response: RecordedResponse
        /// The place of the record among the response's.
        public let choice: Int
        public let line: Int
        public let customID: JSONValue?
    }

    public private(set) var entries: [Entry] = []
    public private(set) var recordCount = 0
    /// The number of the responses without a record, and the line of the first.
    public private(set) var unrecorded = (count: 0, firstLine: 0)
    /// The `custom_id`s of all of a batch's results.
    public private(set) var customIDs: Set<JSONValue> = []
    private let size: Int
    private var random = SeededRandom(seed: SystemEntropy.seed())

    /// Reads a file once, and keeps only the sample in memory. The seller can't foresee it.
    ///
    /// - Parameter name: What to call the file in errors.
    public init(from path: String, named name: String, count: Int) throws {
        size = count
        var events = try Self.framedEvents(in: path, named: name)
        if events.isEmpty {
            var hints = TableReader.Hints(format: .json)
            hints.rowByteLimit = Limits.tableLineByteCount
            hints.parse = { bytes throws(JSONError) in
                try JSONValue(parsing: bytes, refusesRepeatedNames: true)
            }
            var table = try TableReader(path: path, hints: hints)
            var (choices, line) = ([JSONValue](), 0)
            func finishResponse() {
                guard let first = choices.first else { return }
                add(RecordedResponse(choices), line: line, customID: first["custom_id"])
                choices = []
            }
            while let row = try table.next() {
                let value: JSONValue
                do { value = try row.value.get() } catch {
                    throw DataError("\(row.place) of \(name): \(error.cause) \(error.remedy)")
                }
                if events.isEmpty, !RecordedResponse.isEvent(value) {
                    if ShownContent.nativeChoice(of: value) ?? 0 == 0 {
                        finishResponse()
                        line = row.line
                    }
                    try Self.append(value, to: &choices)
                } else {
                    try Self.append(value, to: &events)
                }
            }
            finishResponse()
        }
        if !events.isEmpty { add(RecordedResponse(events), line: 1, customID: nil) }
        entries.sort { ($0.line, $0.choice) < ($1.line, $1.choice) }
    }

    private mutating func add(_ response: RecordedResponse, line: Int, customID: JSONValue?) {
        if let customID { customIDs.insert(customID) }
        if response.lacksRecords {
            unrecorded = (unrecorded.count + 1, unrecorded.count == 0 ? line : unrecorded.firstLine)
        }
        for choice in response.records.indices {
            let entry = Entry(response: response, choice: choice, line: line, customID: customID)
            recordCount += 1
            if entries.count < size {
                entries.append(entry)
            } else if case let place = random.below(recordCount), place < size {
                entries[place] = entry
            }
        }
    }

    /// The data of a file of server-sent events, or nothing if it is another file.
    private static func framedEvents(in path: String, named name: String) throws -> [JSONValue] {
        let start = (try? File(path, O_RDONLY).read(at: 0, count: 64)) ?? []
        let text = start.drop { $0 <= 0x20 || $0 >= 0x80 }.filter { $0 != 0 }
        guard ["data:", "event:", ":"].contains(where: { text.starts(with: $0.utf8) }) else {
            return []
        }
        var lines = try FileLines(path: path)
        var events: [JSONValue] = []
        while let line = try lines.next() {
            guard let event = event(in: line.bytes) else { continue }
            guard let value = try? JSONValue(parsing: event, refusesRepeatedNames: true) else {
                throw DataError("Line \(line.number) of \(name) is not valid JSON. Copy it again.")
            }
            try append(value, to: &events)
        }
        return events
    }

    /// The JSON in a line of server-sent events.
    private static func event(in line: [UInt8]) -> [UInt8]? {
        let data = line.dropFirst(5).drop { $0 == 0x20 }
        return line.starts(with: "data:".utf8) && !data.starts(with: "[DONE]".utf8)
            ? Array(data) : nil
    }

    /// The documents of a response as a server writes it.
    public static func documents(in body: String) -> [JSONValue] {
        body.utf8.split(separator: 0x0A).compactMap {
            try? JSONValue(parsing: event(in: Array($0)) ?? Array($0))
        }.flatMap { $0.array ?? [$0] }
    }

    private static func append(_ event: JSONValue, to events: inout [JSONValue]) throws {
        guard events.count < Limits.positionCount else {
            throw DataError(
                "The stream has too many events. Save each response in a file of its own.")
        }
        events.append(event)
    }
}
