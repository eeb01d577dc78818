public import Primitives

/// Limits on parsing and rendering a Jinja chat template.
extension Limits {
    /// The maximum nesting depth of a chat template's syntax, its evaluation and its values. Deeper
    /// nesting is an error.
    public static let templateDepth = 250
    /// The maximum number of operators, filters and member accesses in one tag of a Jinja chat
    /// template. More is an error.
    public static let templateOperatorCount = 4_000
    /// The maximum number of evaluation steps in rendering a chat template: about one per value,
    /// per 64 bytes of text and per 8 list elements. More is an error.
    public static let templateStepCount = 2_000_000
    /// The maximum length of any string that a chat template builds. A longer one is an error.
    public static let templateOutputByteCount = 16_777_216
    /// The maximum number of elements in a list that a chat template builds, and of characters that
    /// it iterates over. More is an error.
    public static let templateElementCount = 1_000_000
}
