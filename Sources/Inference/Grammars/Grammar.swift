public import JSON

/// The set of outputs that constrained decoding allows, composed from parts:
///
///     .sequence(["{\"name\": \"f\", \"arguments\": ", try Grammar(schema: arguments), "}"])
public struct Grammar: Hashable, Sendable, ExpressibleByStringLiteral {
    let part: Part

    /// A node of the grammar's syntax tree.
    indirect enum Part: Hashable, Sendable {
        case literal([UInt8])
        case json
        case object
        case schema(SchemaGrammar)
        /// Any text up to and including the first occurrence of these bytes.
        case text(upTo: [UInt8])
        /// Any text that does not contain these bytes, or any text at all if they are empty.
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

    /// The JSON that a schema allows. Throws if the schema uses an unsupported feature.
    public init(schema: JSONValue) throws(GrammarError) {
        part = .schema(try SchemaGrammar(schema))
    }

    public init(stringLiteral text: String) { self = .literal(text) }

    private init(part: Part) { self.part = part }

    /// Exactly this text.
    public static func literal(_ text: String) -> Grammar {
        Grammar(part: .literal(Array(text.utf8)))
    }

    /// Any text up to and including the first occurrence of `literal`.
    public static func text(upTo literal: String) -> Grammar {
        Grammar(part: .text(upTo: Array(literal.utf8)))
    }

    /// Any text in which `literal` does not occur.
    public static func text(without literal: String) -> Grammar {
        Grammar(part: .textWithout(Array(literal.utf8)))
    }

    /// The parts in order.
    public static func sequence(_ parts: [Grammar]) -> Grammar { Grammar(part: .sequence(parts)) }

    /// Any one of the parts.
    public static func choice(_ parts: [Grammar]) -> Grammar { Grammar(part: .choice(parts)) }

    /// `part` repeated between `minimum` and `maximum` times. A nil maximum means no limit.
    public static func repetition(
        of part: Grammar, minimum: Int = 0, maximum: Int? = nil
    ) -> Grammar {
        Grammar(part: .repetition(part, minimum: minimum, maximum: maximum))
    }

    /// Free text in which every `opening` is followed by `form`, such as a response with optional
    /// tool calls.
    public static func text(holding form: Grammar, behind opening: String) -> Grammar {
        .sequence([
            .repetition(of: .sequence([.text(upTo: opening), form])), .text(without: opening),
        ])
    }
}

/// An error in compiling a schema to a grammar.
public struct GrammarError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A sentence that describes the problem and its location in the schema.
    public let description: String

    init(_ description: String) { self.description = description }
}
