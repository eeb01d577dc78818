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
        case pattern(PatternGrammar)
        /// A grammar element that matches any text up to and including the first occurrence of
        /// these bytes.
        case text(upTo: [UInt8])
        /// A grammar element that matches any text that does not contain these bytes, or any text
        /// at all if they are empty.
        case textWithout([UInt8])
        case sequence([Grammar])
        case choice([Grammar])
        case repetition(Grammar, minimum: Int, maximum: Int?)
    }

    /// A grammar that matches any JSON value.
    public static let json = Grammar(part: .json)
    /// A grammar that matches any JSON object.
    public static let jsonObject = Grammar(part: .object)
    /// A grammar that matches any text, leaving the model's output unconstrained.
    public static let text = Grammar(part: .textWithout([]))

    /// Compiles a JSON Schema to a grammar for the JSON that it allows. Throws if the schema uses
    /// an unsupported feature.
    public init(schema: JSONValue) throws(GrammarError) {
        part = .schema(try SchemaGrammar(schema))
    }

    /// Compiles the JSON Schema of an object to a grammar for its members written between tags.
    /// Throws if the schema uses an unsupported feature.
    public init(schema: JSONValue, tags: TagNotation) throws(GrammarError) {
        part = .schema(try SchemaGrammar(schema, tags: tags))
    }

    /// Compiles a regular expression to a grammar for the texts that it matches as a whole. Throws
    /// if it is invalid, or uses an unsupported feature.
    public init(pattern: String) throws(GrammarError) {
        part = .pattern(try PatternGrammar(pattern))
    }

    public init(stringLiteral text: String) { self = .literal(text) }

    init(part: Part) { self.part = part }

    /// A grammar that matches exactly the given text.
    public static func literal(_ text: String) -> Grammar {
        Grammar(part: .literal(Array(text.utf8)))
    }

    /// A grammar that matches any text up to and including the first occurrence of `literal`.
    public static func text(upTo literal: String) -> Grammar {
        Grammar(part: .text(upTo: Array(literal.utf8)))
    }

    /// A grammar that matches any text in which `literal` does not occur.
    public static func text(without literal: String) -> Grammar {
        Grammar(part: .textWithout(Array(literal.utf8)))
    }

    /// A grammar that matches each of the given grammars, one after another.
    public static func sequence(_ parts: [Grammar]) -> Grammar { Grammar(part: .sequence(parts)) }

    /// A grammar that matches any one of the given grammars.
    public static func choice(_ parts: [Grammar]) -> Grammar { Grammar(part: .choice(parts)) }

    /// A grammar that matches `part` repeated between `minimum` and `maximum` times. A nil maximum
    /// means no limit.
    public static func repetition(
        of part: Grammar, minimum: Int = 0, maximum: Int? = nil
    ) -> Grammar {
        Grammar(part: .repetition(part, minimum: minimum, maximum: maximum))
    }

    /// A grammar for free text in which every occurrence of `opening` must be followed by a match
    /// of `form`, such as a response with optional tool calls.
    public static func text(holding form: Grammar, behind opening: String) -> Grammar {
        .sequence([
            .repetition(of: .sequence([.text(upTo: opening), form])), .text(without: opening),
        ])
    }
}

/// An error in compiling a JSON Schema or a regular expression to a grammar.
public struct GrammarError: Error, Hashable, Sendable, CustomStringConvertible {
    /// An error message that says why a JSON Schema can't be compiled, and where in the schema the
    /// problem is.
    public let description: String

    init(_ description: String) { self.description = description }
}
