import Chats
import Checkpoints
import Identity
public import JSON
import Primitives
public import TextInput

/// One request of a batch: an HTTP API call without a connection.
public struct BatchRequest: Sendable {
    public var customID: String
    public var method: String
    public var url: String
    public var body: JSONObject
    /// A hash of a batch request's input line. Results carry it so that an edited line can be
    /// detected.
    public var digest: BatchDigest

    public init(_ line: FileLine) throws(BatchProblem) {
        let json: JSONValue
        do throws(JSONError) {
            json = try JSONValue(parsingRequest: line.bytes)
        } catch {
            guard String(validating: line.bytes, as: UTF8.self) != nil else {
                throw BatchProblem(line.number, "is not valid UTF-8: save the file as UTF-8")
            }
            throw BatchProblem(
                line.number,
                "is not valid JSON: \(TextDecoding.reason(for: error, in: line.bytes))")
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
public struct BatchProblem: Error, Hashable, CustomStringConvertible {
    var line: Int
    var sentence: String

    init(_ line: Int, _ sentence: String) {
        self.line = line
        self.sentence = sentence
    }

    public var description: String { "line \(line) \(sentence)" }
}

/// A 64-bit content hash that identifies a batch line or a custom ID.
public struct BatchDigest: Hashable, Sendable {
    public let value: UInt64

    init(value: UInt64) { self.value = value }

    init(of bytes: [UInt8]) {
        value = SHA256.hash(bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

extension JSONObject {
    /// Creates a JSON object with those members of another that satisfy a predicate.
    fileprivate init(_ object: JSONObject, where isWanted: (String, JSONValue) -> Bool) {
        self.init()
        for (name, value) in zip(object.keys, object.values) where isWanted(name, value) {
            add(value, for: name)
        }
    }
}
