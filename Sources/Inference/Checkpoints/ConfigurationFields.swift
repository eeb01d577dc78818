import JSON

/// A set of `config.json` fields, written as a literal: `["hidden_size": 4_096, "rms_norm_eps":
/// 1e-6]`.
struct ConfigurationFields: ExpressibleByDictionaryLiteral, Sendable {
    private(set) var all: [(name: String, value: JSONValue)]

    init(dictionaryLiteral fields: (String, Value)...) {
        all = fields.map { ($0, $1.json) }
    }

    /// Merges two sets of `config.json` defaults. If both have a field, the first one's value wins.
    static func + (first: ConfigurationFields, second: ConfigurationFields) -> ConfigurationFields {
        var both = first
        both.all += second.all
        return both
    }

    /// A JSON scalar that can be written as a Swift literal.
    struct Value: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral,
        ExpressibleByBooleanLiteral, ExpressibleByStringLiteral
    {
        let json: JSONValue

        init(integerLiteral value: Int64) { json = .integer(value) }
        init(floatLiteral value: Double) { json = .number(value) }
        init(booleanLiteral value: Bool) { json = .bool(value) }
        init(stringLiteral value: String) { json = .string(value) }
    }
}
