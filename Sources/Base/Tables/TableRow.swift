public import JSON
import Primitives

/// A row of a table, or the reason why it can't be read.
public struct TableRow: Sendable {
    /// The line on which the row starts, counted from 1.
    public var line: Int
    /// The row's number in the file, or nil if it starts its line.
    public var item: Int?
    /// Any value of a JSON file, an object of strings and nulls for a row of CSV or TSV, or a
    /// string for a line of plain text.
    public var value: Result<JSONValue, RowProblem>
    /// Whether the row is damaged so that those after it can't be found.
    public var hidesOthers = false
    /// The name of the row's file.
    public var file = ""
    /// A JSON row as it is written in its file, in UTF-8 and without the whitespace around it. Line
    /// ends within it are line feeds. Empty in other formats.
    public var source: [UInt8] = []

    public var location: RowLocation { RowLocation(file: file, line: line, item: item) }

    /// Where the row is, for the start of a message.
    public var place: String { "Line \(line)" + (item.map { ", item \($0)" } ?? "") }
}

/// Where a row is among the files of a table.
public struct RowLocation: Hashable, Sendable, CustomStringConvertible {
    public var file: String
    public var line: Int
    /// The row's number in the file, or nil if it starts its line.
    public var item: Int?

    public init(file: String, line: Int, item: Int? = nil) {
        (self.file, self.line, self.item) = (file, line, item)
    }

    /// Such as `line 3 of a.csv`.
    public var description: String { "line \(line)\(item.map { ", item \($0)" } ?? "") of \(file)" }
    /// The same for the start of a sentence.
    public var capitalized: String { "L" + description.dropFirst() }
}

/// What is wrong with a row, as one sentence for the cause and one for the remedy.
public struct RowProblem: Error, Hashable, Sendable {
    public var cause: String
    public var remedy: String

    public init(_ cause: String, _ remedy: String) { (self.cause, self.remedy) = (cause, remedy) }

    public static let notUTF8 = RowProblem(
        "The text is not valid UTF-8.", "Save the file as UTF-8.")

    static func tooLarge(_ limit: Int) -> RowProblem {
        RowProblem("The row is larger than \(limit >> 20) MiB.", "Split it into several.")
    }
}

/// Why a whole file can't be read as a table: its name, the cause and the remedy, in sentences.
public struct TableError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// Quotes text from the user's file for a message: shortened, and without control characters.
public func quoted(_ text: String) -> String {
    let scalars = text.unicodeScalars.prefix(40).map { scalar in
        scalar.value < 0x20 || (0x7F...0x9F).contains(scalar.value) ? " " : scalar
    }
    return "'" + String(String.UnicodeScalarView(scalars)) + "'"
}

/// Lists the names of some columns for a message.
public func quoted(columns: [String]) -> String {
    Omissions.list(columns.prefix(Limits.namedColumnCount).map(quoted), of: columns.count)
}

@inlinable package var lineFeed: UInt8 { 0x0A }

/// Drops the byte order marks at the start of a line, which files keep when they are joined.
package func droppingMarks(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    var rest = bytes
    while rest.first == 0xEF, rest.starts(with: TextEncoding.utf8.mark) { rest = rest.dropFirst(3) }
    return rest
}

/// Whether a byte is whitespace in JSON.
@inlinable package func isSpace(_ byte: UInt8) -> Bool {
    byte == 0x20 || byte == 0x0A || byte == 0x09 || byte == 0x0D
}
