public import JSON
import Platform
public import Tables

/// Reads the texts to embed or rerank from a table or from lines, together with their IDs.
public struct TextRows {
    /// Where a file's texts are. What is left open is detected, if there is only one possibility.
    public struct Layout: Sendable {
        public var format: TableFormat?
        /// The columns that are joined by line breaks. Numbers mean that CSV has no header.
        public var textColumns: [String] = []
        public var idColumn: String?
        /// Whether rows that are damaged or have no text are left out, instead of being an error.
        public var skipsBadRows = false

        public init() {}
    }

    public struct Row: Sendable {
        public let line: Int
        /// The row's number in a JSON file, if it shares its line.
        public let item: Int?
        /// A string or an integer.
        public let id: JSONValue?
        public let text: String
    }

    private static let textNames = [
        "text", "content", "contents", "document", "passage", "body", "sentence", "page_content",
        "chunk",
    ]
    private static let idNames = ["id", "_id", "doc_id", "docid", "pid", "uid", "uuid"]

    /// The layout, with the columns that the first row has shown.
    public private(set) var layout: Layout
    public private(set) var skippedCount = 0
    private var table: TableReader
    private var hasColumns = false

    public init(path: String, layout: Layout) throws(TableError) {
        var hints = TableReader.Hints(format: layout.format)
        hints.knownColumns = Self.textNames + layout.textColumns.map { $0.lowercased() }
        hints.hasHeader =
            layout.textColumns.isEmpty || layout.textColumns.contains { UInt($0) == nil }
        (table, self.layout) = (try TableReader(path: path, hints: hints), layout)
        guard table.format != .plain || layout.textColumns.isEmpty && layout.idColumn == nil else {
            throw TableError(
                "\(table.name) is plain text, which has no columns. If it is a table, add --format "
                    + "json, csv or tsv.")
        }
        guard layout.format != nil || !table.mayBeTSV else {
            throw TableError(
                "\(table.name) has tabs as a table does. Add --format tsv and --column, or "
                    + "--format plain to take each line as it is.")
        }
    }

    public var name: String { table.name }

    public mutating func next() throws(TableError) -> Row? {
        while let row = try table.next() {
            if !hasColumns, let object = try? row.value.get().object { try findColumns(in: object) }
            do throws(RowProblem) { return try read(row) } catch {
                skippedCount += 1
                if layout.skipsBadRows, !row.hidesOthers { continue }
                var sentences = ["\(row.place) of \(name): \(error.cause)", error.remedy]
                if !row.hidesOthers {
                    sentences.append("To do without such rows, add --skip-bad-lines.")
                }
                if table.format != .plain, !hasColumns {
                    sentences.append("To take each line as it is, add --format plain.")
                }
                throw TableError(sentences.joined(separator: " "))
            }
        }
        return nil
    }

    private mutating func findColumns(in first: JSONObject) throws(TableError) {
        let (keys, name) = (first.keys, name)
        func unclear(_ cause: String, _ remedy: String) -> TableError {
            TableError("\(name) \(cause). Its columns are \(quoted(columns: keys)). \(remedy)")
        }
        for column in layout.textColumns + [layout.idColumn].compactMap({ $0 })
        where first[column] == nil {
            throw unclear("has no column \(quoted(column))", "Name one of them.")
        }
        for column in layout.textColumns where UInt(column) != nil && table.format != .json {
            guard let cell = first[column]?.string, Self.textNames.contains(cell.lowercased())
            else { continue }
            throw TableError("\(name) starts with a header. Use --column \(cell).")
        }
        if layout.idColumn == nil {
            let found = keys.filter { Self.idNames.contains($0.lowercased()) }
            guard found.count < 2 else {
                throw unclear("has several IDs", "Choose one with --id-column.")
            }
            layout.idColumn = found.first
        }
        if layout.textColumns.isEmpty {
            var found = keys.filter { Self.textNames.contains($0.lowercased()) }
            // In CSV, an unknown name may be the first text of a file without a header.
            if found.isEmpty, table.format == .json {
                // A list, an object or a null may be where the text really is.
                found = keys.filter {
                    first[$0]?.number == nil && first[$0]?.bool == nil && $0 != layout.idColumn
                }
            }
            guard found.count == 1 else {
                let hasNames = table.format == .json || keys.contains("0")
                let byNumber = hasNames ? "" : ", or by its number if there is no header"
                throw unclear(
                    "does not show which column has the text", "Name it with --column\(byNumber).")
            }
            layout.textColumns = found
        }
        hasColumns = true
    }

    private func read(_ row: TableRow) throws(RowProblem) -> Row {
        let value = try row.value.get()
        var parts: [String] = []
        for column in hasColumns ? layout.textColumns : [""] {
            let cell = hasColumns ? value[column] ?? .null : value
            // pandas writes NaN for an empty cell.
            if cell == .null || cell.number?.isNaN == true { continue }
            guard let text = cell.number == nil ? cell.string : JSONText.of(cell) else {
                throw RowProblem("The text is \(cell.kind).", "Write it as a string.")
            }
            if !text.utf8.allSatisfy(isSpace) { parts.append(text) }
        }
        guard !parts.isEmpty else { throw RowProblem("The row has no text.", "Remove it.") }
        let id = layout.idColumn.map { value[$0] ?? .null }
        switch id {
        case nil, .string, .integer:
            return Row(line: row.line, item: row.item, id: id, text: parts.joined(separator: "\n"))
        default: throw RowProblem("The ID is \(id?.kind ?? "").", "Write it as a string.")
        }
    }
}
