import JSON

/// Fields of `config.json`, written as there: `["hidden_size": 4_096, "rms_norm_eps": 1e-6]`.
struct ConfigurationFields: ExpressibleByDictionaryLiteral, Sendable {
    private(set) var all: [(name: String, value: JSONValue)]

    init(dictionaryLiteral fields: (String, Value)...) {
        all = fields.map { ($0, $1.json) }
    }

    /// Both; where a name is in either, the first one's value counts.
    static func + (first: ConfigurationFields, second: ConfigurationFields) -> ConfigurationFields {
        var both = first
        both.all += second.all
        return both
    }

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
