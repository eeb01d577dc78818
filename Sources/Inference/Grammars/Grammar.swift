public import JSON

/// The texts that an answer may be, built from parts:
///
///     .sequence(["{\"name\": \"f\", \"arguments\": ", try Grammar(schema: arguments), "}"])
public struct Grammar: Hashable, Sendable, ExpressibleByStringLiteral {
    let part: Part

    indirect enum Part: Hashable, Sendable {
        case literal([UInt8])
        case json
        case object
        case schema(SchemaGrammar)
        /// Any text up to the first of these, and that.
        case text(upTo: [UInt8])
        /// Any text that has these nowhere; any text at all where there are none.
        case textWithout([UInt8])
        case sequence([Grammar])
        case choice([Grammar])
        case repetition(Grammar, minimum: Int, maximum: Int?)
    }

    /// Any JSON value.
    public static let json = Grammar(part: .json)
    /// Any JSON object.
    public static let jsonObject = Grammar(part: .object)
    /// Any text at all.
    public static let text = Grammar(part: .textWithout([]))

    /// JSON that this schema allows. Throws where a part of the schema is not supported.
    public init(schema: JSONValue) throws(GrammarError) {
        part = .schema(try SchemaGrammar(schema))
    }

    public init(stringLiteral text: String) { self = .literal(text) }

    private init(part: Part) { self.part = part }

    /// This text and no other.
    public static func literal(_ text: String) -> Grammar {
        Grammar(part: .literal(Array(text.utf8)))
    }

    /// Any text up to the first `literal`, and that.
    public static func text(upTo literal: String) -> Grammar {
        Grammar(part: .text(upTo: Array(literal.utf8)))
    }

    /// Any text in which `literal` does not occur.
    public static func text(without literal: String) -> Grammar {
        Grammar(part: .textWithout(Array(literal.utf8)))
    }

    /// One after the other.
    public static func sequence(_ parts: [Grammar]) -> Grammar { Grammar(part: .sequence(parts)) }

    /// Any one of them.
    public static func choice(_ parts: [Grammar]) -> Grammar { Grammar(part: .choice(parts)) }

    /// `part` so many times; without a maximum where it is nil.
    public static func repetition(
        of part: Grammar, minimum: Int = 0, maximum: Int? = nil
    ) -> Grammar {
        Grammar(part: .repetition(part, minimum: minimum, maximum: maximum))
    }

    /// Free text in which `form` follows each `opening`, as with tools that a model may call.
    public static func text(holding form: Grammar, behind opening: String) -> Grammar {
        .sequence([
            .repetition(of: .sequence([.text(upTo: opening), form])), .text(without: opening),
        ])
    }
}

/// Why there is no grammar for a schema.
public struct GrammarError: Error, Hashable, Sendable, CustomStringConvertible {
    /// One sentence: which part, and where.
    public let description: String

    init(_ description: String) { self.description = description }
}
