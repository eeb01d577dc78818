import Primitives

/// Limits that keep the work on a page near-linear. None of them loses a word.
extension Limits {
    /// The words that are laid out together. A page with more is laid out in parts.
    static let layoutWordCount = 100_000
    /// How often a part of a page is divided again. Then its lines are taken as they come.
    static let layoutDepth = 8
    /// A table with more columns is given without its empty cells.
    static let layoutColumnCount = 128
    /// The height of a table's row, in lines. Anything taller consists of columns of text.
    static let layoutRowLineCount = 12
    /// The longest run of spaces in preformatted text. Longer ones are shortened.
    static let layoutSpaceCount = 80
}
