import Identity
import JSON
import Primitives

/// Reads the fields of one object of a record, all of which are required and must be known.
struct RecordFields {
    private let object: JSONObject
    private var used: Set<String> = []

    init(_ value: JSONValue) throws(RecordError) {
        guard let object = value.object else {
            throw RecordError(description: "it has \(value.kind) in place of an object")
        }
        self.object = object
    }

    mutating func read<Value>(_ name: String, _ convert: (JSONValue) -> Value?) throws(RecordError)
        -> Value
    {
        used.insert(name)
        guard let value = object[name].flatMap(convert) else {
            throw RecordError(description: "its field '\(name)' is missing or malformed")
        }
        return value
    }

    mutating func list<Value>(_ name: String, _ convert: (JSONValue) -> Value?) throws(RecordError)
        -> [Value]
    {
        try read(name) { value in
            let all = value.array?.compactMap(convert)
            return all?.count == value.array?.count ? all : nil
        }
    }

    mutating func string(_ name: String) throws(RecordError) -> String {
        try read(name) { $0.string }
    }
    mutating func count(_ name: String) throws(RecordError) -> Int { try read(name, Self.count) }
    mutating func counts(_ name: String) throws(RecordError) -> [Int] { try list(name, Self.count) }

    private static func count(_ value: JSONValue) -> Int? {
        value.integer.flatMap { (0...Int(Int32.max)).contains($0) ? $0 : nil }
    }

    /// A 64-bit number, which is a string because many JSON libraries would round it.
    mutating func longNumber(_ name: String) throws(RecordError) -> UInt64 {
        try read(name) { $0.string.flatMap { UInt64($0) } }
    }

    mutating func bytes(_ name: String) throws(RecordError) -> [UInt8] {
        try read(name) { $0.string.flatMap { $0.isEmpty ? [] : Base64.bytes(ofCanonical: $0) } }
    }

    mutating func hash(_ name: String) throws(RecordError) -> Bytes32 {
        try read(name) { $0.string.flatMap { Bytes32(hexadecimal: $0) } }
    }

    mutating func signer() throws(RecordError) -> ResponseRecord.Signer {
        .init(key: PublicKey(try hash("public_key")), nonce: try longNumber("nonce"))
    }

    func finish() throws(RecordError) {
        guard let name = object.keys.first(where: { !used.contains($0) }) else { return }
        throw RecordError(description: "it has the unknown field \(JSONText.quoted(name))")
    }
}
