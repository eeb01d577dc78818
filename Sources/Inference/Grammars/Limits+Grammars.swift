public import Primitives

/// Limits on JSON Schemas and on the grammars that are compiled from them.
extension Limits {
    /// The maximum value of a JSON Schema's `multipleOf`, ignoring its decimal point. Larger ones
    /// are rejected.
    public static let numberStepCount = 1_000
    /// The maximum size of a grammar matcher's cache of the tokens allowed in each state. Beyond it
    /// they are recomputed.
    public static let allowedTokensByteCount = 2_000_000
    /// The number of a model's recent grammars whose matchers are kept.
    public static let keptGrammarCount = 16
    /// The maximum number of nodes in the automaton compiled from a JSON Schema. Larger schemas are
    /// rejected.
    public static let grammarNodeCount = 100_000
    /// The maximum number of state transitions and stack frames that a grammar matcher caches for
    /// constrained decoding. Beyond these they are rebuilt.
    public static let grammarTransitionCount = 1_000_000
    public static let grammarFrameCount = 100_000
    /// The maximum number of alternative parses of one output that a grammar matcher tracks at
    /// once. More are dropped.
    public static let grammarPlaceCount = 4_096
    /// In constrained decoding, tokens of up to this many characters that need no JSON escapes are
    /// accepted inside strings without running the grammar matcher. Longer ones are matched byte by
    /// byte.
    public static let plainTokenLength = 32
    /// The maximum number of spaces that constrained decoding allows as indentation at the start of
    /// a line of JSON.
    public static let indentationByteCount = 40
    /// The nesting depth that constrained decoding allows where a schema accepts any JSON value.
    public static let anyValueDepth = 16
    /// The number of digits that constrained decoding allows on each side of a JSON number's
    /// decimal point. It stops a model that repeats digits forever, and 256-bit integers have 78.
    public static let numberDigitCount = 80
    /// The maximum product of a JSON Schema's `multipleOf`, ignoring its decimal point, and the
    /// number of digits that constrained decoding allows for a multiple with an upper bound.
    public static let multipleStateCount = 12_000
    /// The number of unlisted properties that constrained decoding allows in an object while a
    /// required one is missing. Then it allows only listed ones, so that the object can end.
    public static let earlyMemberCount = 64
    /// The maximum number of subschemas visited to find the types of one tool argument. The rest
    /// are ignored.
    public static let propertyStepCount = 1_000
    /// The maximum length of the regular expression in a JSON Schema's `pattern`. Longer ones are
    /// rejected.
    public static let patternByteCount = 8_192
    /// The maximum number of nodes in the NFA of a JSON Schema's regular expression. Larger
    /// patterns are rejected.
    public static let patternNodeCount = 10_000
    /// The maximum number of subschemas visited while compiling a JSON Schema to a grammar. A
    /// schema that needs more is rejected.
    public static let schemaWorkCount = 100_000
    /// The maximum number of possible element values in a JSON Schema array with `uniqueItems`.
    /// More are rejected.
    public static let uniqueValueCount = 8
    /// The maximum number of a JSON Schema's subschemas that apply to one value at once. More are
    /// rejected.
    public static let schemaPartCount = 256
    /// The maximum number of pairs compared when two lists of allowed values in a JSON Schema are
    /// intersected. More are rejected.
    public static let comparedValueCount = 1_000_000
    /// The maximum number of alternatives in a JSON Schema's `oneOf`, which are compared pairwise.
    /// More are rejected.
    public static let exclusiveWayCount = 100
    /// The maximum depth and total number of steps, into nested values and through references, in
    /// validating a value against a JSON Schema. A schema that needs more is rejected.
    public static let validationDepth = 200
    public static let validationStepCount = 100_000
    /// The maximum number of states in the DFA for the regular expressions that a JSON Schema puts
    /// on a string, and of steps spent building it. More are rejected.
    public static let patternStateCount = 4_000
    public static let patternWorkCount = 300_000
}
