import Chats
import Checkpoints
import Glibc
import Identity
import JSON
import Platform
import Primitives

/// One request of a batch: an HTTP API call without a connection.
struct BatchRequest: Sendable {
    var customID: String
    var method: String
    var url: String
    var body: JSONObject
    /// A hash of a batch request's input line. Results carry it so that an edited line can be
    /// detected.
    var digest: BatchDigest

    init(_ line: BatchLine) throws(BatchProblem) {
        let json: JSONValue
        do throws(JSONError) {
            json = try JSONValue(parsingRequest: line.bytes)
        } catch {
            guard String(validating: line.bytes, as: UTF8.self) != nil else {
                throw BatchProblem(line.number, "is not valid UTF-8: save the file as UTF-8")
            }
            throw BatchProblem(
                line.number,
                "is not valid JSON: \(TextFile.reason(for: error, in: line.bytes))")
        }
        guard json.object != nil else {
            throw BatchProblem(line.number, "is \(json.kind), not an object")
        }
        func string(_ name: String, _ example: String) throws(BatchProblem) -> String {
            guard let value = json[name]?.string, !value.isEmpty else {
                throw BatchProblem(line.number, "has no \"\(name)\", such as \"\(example)\"")
            }
            return value
        }
        customID = try string("custom_id", "request-\(line.number)")
        method = try string("method", "POST").uppercased()
        url = try string("url", "/v1/chat/completions")
        guard var body = json["body"]?.object else {
            throw BatchProblem(line.number, "has no \"body\" object")
        }
        // Results go to a file, so streaming options are dropped.
        body = JSONObject(body) { name, _ in name != "stream" && name != "stream_options" }
        self.body = body
        digest = BatchDigest(of: line.bytes)
    }
}

/// The reason that a line of a batch's input file is invalid.
struct BatchProblem: Error, Hashable, CustomStringConvertible {
    var line: Int
    var sentence: String

    init(_ line: Int, _ sentence: String) {
        self.line = line
        self.sentence = sentence
    }

    var description: String { "line \(line) \(sentence)" }
}

/// A 64-bit content hash that identifies a batch line or a custom ID.
struct BatchDigest: Hashable, Sendable {
    let value: UInt64

    init(value: UInt64) { self.value = value }

    init(of bytes: [UInt8]) {
        value = SHA256.hash(bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

/// A non-blank line of a batch file.
struct BatchLine: Hashable, Sendable {
    /// A line's number in its batch file, starting at 1.
    var number: Int
    /// The bytes of a batch file's line, without leading and trailing whitespace.
    var bytes: [UInt8]
}

/// Reads the non-blank lines of a file lazily, because the file may not fit in memory.
struct BatchLines: ~Copyable {
    private let file: File
    private var reader = TextReader()
    private var offset = 0
    private var rest: [UInt8] = []
    private var start = 0
    private var number = 0
    private var isAtEnd = false
    /// Whether the last line read from a batch file had no trailing newline.
    private(set) var isCutOff = false

    /// The number of bytes of a batch file consumed so far. Only meaningful for a UTF-8 file.
    var byteCount: Int { offset - (rest.count - start) }
    var isUTF16: Bool { reader.isUTF16 }

    init(path: String) throws {
        let file: File
        do throws(SystemError) { file = try File(path, O_RDONLY) } catch {
            throw CommandError("Cannot read \(path): \(error.reason).")
        }
        guard file.isRegular else {
            throw CommandError(
                "\(path) is not a regular file. The input is read twice, so save it to a file "
                    + "first.")
        }
        self.file = file
    }

    mutating func next() throws -> BatchLine? {
        while true {
            let end = rest[start...].firstIndex(of: UInt8(ascii: "\n"))
            if end == nil, !isAtEnd {
                try fill()
                continue
            }
            guard end != nil || start < rest.count else { return nil }
            number += 1
            isCutOff = end == nil
            let line = Self.trimmed(rest[start..<(end ?? rest.count)])
            start = end.map { $0 + 1 } ?? rest.count
            if !line.isEmpty { return BatchLine(number: number, bytes: Array(line)) }
        }
    }

    private mutating func fill() throws {
        rest.removeSubrange(..<start)
        start = 0
        guard rest.count <= Limits.batchLineByteCount else {
            throw CommandError("Line \(number + 1) of \(file.path) exceeds 64 MiB.")
        }
        let bytes = try file.read(at: offset, count: max(262_144, rest.count))
        offset += bytes.count
        isAtEnd = bytes.isEmpty
        rest += isAtEnd ? reader.finish() : reader.read(bytes)
    }

    static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0D }
        let line = line.drop(while: isSpace)
        return line[..<(line.lastIndex { !isSpace($0) }.map { $0 + 1 } ?? line.startIndex)]
    }
}

extension JSONObject {
    /// Creates a JSON object with those members of another that satisfy a predicate.
    init(_ object: JSONObject, where isWanted: (String, JSONValue) -> Bool) {
        self.init()
        for (name, value) in zip(object.keys, object.values) where isWanted(name, value) {
            add(value, for: name)
        }
    }
}
