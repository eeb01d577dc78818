public import Primitives

/// Limits on tables. Their number of rows has none.
extension Limits {
    /// The size of one row of JSON, CSV or TSV.
    public static let tableRowByteCount = 16 << 20
    /// The size of a line of plain text, and how far the end of any row is looked for.
    public static let tableLineByteCount = 64 << 20
    /// The number of columns in a table.
    public static let tableColumnCount = 65_536
    /// The number of columns that a message names.
    static let namedColumnCount = 12
    /// The number of files or rows of one kind that a run names when it leaves them out.
    public static let namedOmissionCount = 4
    /// The distinct values that are counted in a column, and in all columns together.
    public static let columnDistinctCount = 1_024
    static let tableDistinctCount = 1 << 20
}
