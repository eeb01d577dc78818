import CSQLite

/// A parameter of an SQL statement, or a column of its result.
public enum SQLValue: Hashable, Sendable {
    case null
    case integer(Int64)
    case text(String)
    case blob([UInt8])

    /// Wraps a count for use in SQL, whose integers end at `Int64.max`. Larger ones are clamped.
    public init(_ count: some BinaryInteger) { self = .integer(Int64(clamping: count)) }

    /// The value of an SQL column as an integer, or 0 if it has another type.
    public var integer: Int64 { if case .integer(let number) = self { number } else { 0 } }
    /// The value of an SQL column as a count, or 0 if it is negative or not an integer.
    public var count: UInt64 { UInt64(clamping: integer) }
    /// The value of an SQL column as text, which is empty if the column has another type.
    public var text: String { if case .text(let text) = self { text } else { "" } }
    /// The value of an SQL column as bytes, which are empty if the column has another type.
    public var blob: [UInt8] { if case .blob(let bytes) = self { bytes } else { [] } }

    init(column: CInt, of statement: OpaquePointer) {
        let type = unsafe sqlite3_column_type(statement, column)
        guard type == SQLITE_TEXT || type == SQLITE_BLOB else {
            self =
                type == SQLITE_NULL
                ? .null : .integer(unsafe sqlite3_column_int64(statement, column))
            return
        }
        // The bytes are valid until the statement's next step, and are copied here.
        let start = unsafe sqlite3_column_blob(statement, column)
        let count = Int(unsafe sqlite3_column_bytes(statement, column))
        let bytes = unsafe Array(UnsafeRawBufferPointer(start: start, count: count))
        self = type == SQLITE_BLOB ? .blob(bytes) : .text(String(decoding: bytes, as: UTF8.self))
    }

    /// Sets one parameter of a compiled SQL statement to this value, and returns SQLite's status.
    func bind(to statement: OpaquePointer, at index: CInt) -> CInt {
        // SQLITE_TRANSIENT, which makes SQLite copy the bytes.
        let copy = unsafe unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        return switch self {
        case .null: unsafe sqlite3_bind_null(statement, index)
        case .integer(let number): unsafe sqlite3_bind_int64(statement, index, number)
        case .text(let text):
            unsafe sqlite3_bind_text(statement, index, text, CInt(text.utf8.count), copy)
        case .blob(let bytes):
            unsafe sqlite3_bind_blob(statement, index, bytes, CInt(bytes.count), copy)
        }
    }
}
