public import JSON
import Platform
import Primitives
import TextInput

/// Records drawn at random from a file: one JSON document, JSON lines, or a saved stream of events.
public struct RecordSample {
    public struct Entry {
        public let response: RecordedResponse
        /// The number of its line, unless the file is one document.
        public let line: Int?
        public let customID: JSONValue?
    }

    public private(set) var entries: [Entry] = []
    public private(set) var recordCount = 0
    /// The number of the responses without a record, and the line of the first.
    public private(set) var unrecorded = (count: 0, firstLine: 0)

    /// Reads a file once, and keeps only the sample in memory. The seller can't foresee it.
    public init(from path: String, count: Int) throws {
        var random = SeededRandom(seed: SystemEntropy.seed())
        try Self.forEachDocument(in: path) { value, line, isEvent in
            switch RecordedResponse.contents(of: value) {
            case .other: break
            // Only a stream's last events have records.
            case .unrecorded where isEvent || value["done"]?.bool == false: break
            case .unrecorded:
                unrecorded = (
                    unrecorded.count + 1, unrecorded.count == 0 ? line ?? 1 : unrecorded.firstLine
                )
            case .responses(let responses):
                for response in responses {
                    let entry = Entry(response: response, line: line, customID: value["custom_id"])
                    recordCount += 1
                    if entries.count < count {
                        entries.append(entry)
                    } else if case let place = random.below(recordCount), place < count {
                        entries[place] = entry
                    }
                }
            }
        }
        entries.sort { $0.line ?? 0 < $1.line ?? 0 }
    }

    /// The request of each entry, from a batch's input or a file with one request. Nil where the
    /// file has none.
    public func requests(in path: String) throws -> [JSONValue?] {
        let wanted = Set(entries.map(\.customID))
        var bodies: [JSONValue?: JSONValue] = [:]
        try Self.forEachDocument(in: path) { value, _, _ in
            if wanted.contains(value["custom_id"]) {
                bodies[value["custom_id"]] = value["body"] ?? value
            }
        }
        return entries.map { bodies[$0.customID] }
    }

    private static func forEachDocument(
        in path: String, _ body: (JSONValue, _ line: Int?, _ isEvent: Bool) -> Void
    ) throws {
        var lines = try FileLines(path: path)
        // The lines of a document that has been laid out over several.
        var (document, hasLines) = ([UInt8](), false)
        while let line = try lines.next() {
            let isEvent = line.bytes.starts(with: "data:".utf8)
            let bytes = isEvent ? Array(line.bytes.dropFirst(5)) : line.bytes
            if document.isEmpty,
                let value = try? JSONValue(parsing: bytes, refusesRepeatedNames: true)
            {
                body(value, line.number, isEvent)
                hasLines = true
            } else if isEvent || line.bytes.allSatisfy({ $0 <= 0x20 })
                || ["event:", ":"].contains(where: { line.bytes.starts(with: $0.utf8) })
            {
                continue
            } else if hasLines || document.count + bytes.count > Limits.responseRecordByteCount {
                throw DataError(
                    "Line \(line.number) of \(path) is not valid JSON. Copy the file again.")
            } else {
                document += bytes + [0x0A]
            }
        }
        guard !document.isEmpty else { return }
        do { body(try JSONValue(parsing: document, refusesRepeatedNames: true), nil, false) } catch
        {
            throw DataError("\(path) is neither evidence nor JSON with records: \(error)")
        }
    }
}
