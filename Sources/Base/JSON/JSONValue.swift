/// A JSON value (RFC 8259). Objects preserve the order of their members.
public enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object(JSONObject)

    public subscript(key: String) -> JSONValue? {
        if case .object(let object) = self { object[key] } else { nil }
    }

    public var string: String? { if case .string(let text) = self { text } else { nil } }
    public var array: [JSONValue]? { if case .array(let all) = self { all } else { nil } }
    public var object: JSONObject? { if case .object(let object) = self { object } else { nil } }
    public var bool: Bool? { if case .bool(let value) = self { value } else { nil } }

    public var integer: Int? {
        switch self {
        case .integer(let value): Int(value)
        case .number(let value): wholeNumber(value)
        default: nil
        }
    }

    public var number: Double? {
        switch self {
        case .integer(let value): Double(value)
        case .number(let value): value
        default: nil
        }
    }

    /// A short description of a JSON value for error messages, such as `an array of 3 values`.
    public var kind: String {
        switch self {
        case .null: "null"
        case .bool(let value): "\(value)"
        case .integer(let value): "the integer \(value)"
        case .number(let value): "the number \(value)"
        case .string(let text): "the string '\(text.prefix(80))'"
        case .array(let all): "an array of \(all.count) values"
        case .object(let object): "an object of \(object.keys.count) members"
        }
    }
}

/// A JSON object with unique keys, kept in insertion order.
public struct JSONObject: Hashable, Sendable {
    public private(set) var keys: [String] = []
    public private(set) var values: [JSONValue] = []
    /// A hash index from a JSON object's keys to their positions, built once there are too many
    /// keys for a linear search.
    private var positions: [[UInt8]: Int] = [:]

    /// The number of keys in a JSON object up to which a linear search is faster than hashing. Most
    /// objects are this small.
    private static let smallCount = 8

    public init() {}

    public subscript(key: String) -> JSONValue? { position(of: key).map { values[$0] } }

    /// Finds a key's index in a JSON object, comparing keys by their bytes. Swift treats
    /// canonically equivalent strings as equal, but they can be distinct tokens in a vocabulary.
    private func position(of key: String) -> Int? {
        guard positions.isEmpty else { return positions[Array(key.utf8)] }
        return keys.firstIndex { $0 == key && $0.utf8.elementsEqual(key.utf8) }
    }

    /// Adds a member to a JSON object. Returns false and changes nothing if the key already exists.
    @discardableResult
    public mutating func add(_ value: JSONValue, for key: String) -> Bool {
        guard position(of: key) == nil else { return false }
        keys.append(key)
        values.append(value)
        if !positions.isEmpty {
            positions[Array(key.utf8)] = keys.count - 1
        } else if keys.count > Self.smallCount {
            for (position, key) in keys.enumerated() { positions[Array(key.utf8)] = position }
        }
        return true
    }

    /// Adds a member to a JSON object, or replaces its value if the key already exists.
    public mutating func set(_ value: JSONValue, for key: String) {
        if let position = position(of: key) {
            values[position] = value
        } else {
            add(value, for: key)
        }
    }
}

/// Converts `value` to an integer if that is exact. Avoids `Int(exactly:)`, which needs libm in
/// debug builds.
public func wholeNumber(_ value: Double) -> Int? {
    guard value.magnitude < 0x1p63 else { return nil }
    let integer = Int(value)
    return Double(integer) == value ? integer : nil
}
