public import JSON
import Platform
public import Tables

/// The texts to embed or rerank, and their IDs, in tables or lines that have been checked.
public struct TextRows {
    /// Where a file's texts are. What is left open is detected, if there is only one possibility.
    public struct Layout: Sendable {
        public var format: TableFormat?
        /// The columns that are joined by line breaks. Numbers mean that CSV has no header.
        public var textColumns: [String] = []
        /// Empty to do without IDs.
        public var idColumn: String?
        /// Whether rows that are damaged or have no text are left out, instead of being an error.
        public var skipsBadRows = false

        public init() {}
    }

    public struct Row: Sendable {
        public let location: RowLocation
        /// The ID as JSON.
        public let id: String?
        public let text: String
    }

    /// One pass over the rows.
    public struct Reader {
        fileprivate var table: JoinedTable
        fileprivate let layout: Layout
        fileprivate var badRows = Omissions()
    }

    /// The layout, with the columns that the values have shown.
    public private(set) var layout: Layout
    public private(set) var name = ""
    public private(set) var first: Row?
    public private(set) var count = 0
    public private(set) var omissions: Omissions
    private let files: [String]
    private let namesFiles: Bool
    private var hints: TableReader.Hints
    private var pipes: [String: InputFile] = [:]

    /// Reads files and directories to find their columns, and again to check every row.
    ///
    /// - Parameter take: Is given each usable row.
    public init(paths: [String], layout: Layout, take: (Row) throws -> Void = { _ in }) throws {
        hints = TableReader.Hints(format: layout.format)
        hints.knownColumns = TextColumns.textNames + layout.textColumns.map { $0.lowercased() }
        hints.hasHeader =
            layout.textColumns.isEmpty || layout.textColumns.contains { UInt($0) == nil }
        let input = try InputPaths(paths, hints: hints)
        (files, omissions) = (input.files, input.omissions)
        (self.layout, namesFiles) = (layout, input.files != [paths[0]])
        for path in files where path == "-" || Files.byteCount(path) == nil {
            pipes[path] = try InputFile(path)
            try pipes[path]?.keep()
        }
        try findColumns()
        var rows = try reader()
        while let row = try rows.next() {
            (first, count) = (first ?? row, count + 1)
            try take(row)
        }
        omissions.add(rows.table.omissions)
        omissions.add(rows.badRows)
        guard count > 0 else {
            throw TableError("\(name) has no text. Give one text per line, or a table.")
        }
    }

    public func reader() throws(TableError) -> Reader {
        let table = try JoinedTable(files: files) { path throws(TableError) in
            let file = if let pipe = pipes[path] { pipe } else { try InputFile(path) }
            let table = try TableReader(file, hints: hints)
            guard layout.format == nil, let format = table.suspectedFormat else { return table }
            throw TableError(
                "\(table.name) has \(format == .tsv ? "tabs" : "separators") as a table does. Add "
                    + "--format \(format) and --column, or --format plain to take each line "
                    + "as it is."
            )
        }
        return Reader(table: table, layout: layout)
    }

    /// Adds the fields that say which row a result is for.
    public func identify(_ row: Row, in result: inout JSONLine) {
        if namesFiles { result.add("file", row.location.file) }
        result.add("line", row.location.line)
        if let item = row.location.item { result.add("item", item) }
        if let id = row.id { result.add("id", raw: id) }
    }

    private mutating func findColumns() throws(TableError) {
        var (rows, profile, isJSON) = (try reader(), TableProfile(), true)
        name = rows.table.name
        while let row = try rows.table.next() {
            let format = rows.table.reader.format
            guard format != .plain || layout.textColumns.isEmpty && layout.idColumn ?? "" == ""
            else {
                throw TableError(
                    "\(row.file) is plain text, which has no columns. If it is a table, add "
                        + "--format json, csv or tsv.")
            }
            if format == .plain, files.count == 1 { break }
            isJSON = isJSON && format == .json
            profile.add(row)
            guard case .failure(let problem) = row.value else { continue }
            try rows.skip(row, for: problem, mayBePlain: format != .plain && profile.rowCount == 0)
        }
        guard profile.rowCount > 0 else { return (layout.textColumns, layout.idColumn) = ([], nil) }
        try TextColumns(profile: profile, name: name, isJSON: isJSON).complete(&layout)
        for column in profile.columns
        where column.valueCount > 0 && column.name != layout.idColumn
            && !layout.textColumns.contains(column.name)
        {
            omissions.add(.column, quoted(column.name))
        }
    }
}

extension TextRows.Reader {
    public mutating func next() throws(TableError) -> TextRows.Row? {
        while let row = try table.next() {
            do throws(RowProblem) { return try read(row) } catch { try skip(row, for: error) }
        }
        return nil
    }

    /// Throws unless a bad row may be left out.
    fileprivate mutating func skip(
        _ row: TableRow, for problem: RowProblem, mayBePlain: Bool = false
    )
        throws(TableError)
    {
        badRows.add(.badRow, at: row.location)
        if layout.skipsBadRows, !row.hidesOthers { return }
        var sentences = ["\(row.location.capitalized): \(problem.cause)", problem.remedy]
        if !row.hidesOthers { sentences.append("To do without such rows, add --skip-bad-lines.") }
        if mayBePlain { sentences.append("To take each line as it is, add --format plain.") }
        throw TableError(sentences.joined(separator: " "))
    }

    private func read(_ row: TableRow) throws(RowProblem) -> TextRows.Row {
        let (value, columns) = (try row.value.get(), layout.textColumns)
        var parts: [String] = []
        for cell in columns.isEmpty ? [value] : columns.map({ value[$0] ?? .null }) {
            // pandas writes NaN for an empty cell.
            if cell == .null || cell.number?.isNaN == true { continue }
            guard let text = cell.number == nil ? cell.string : JSONText.of(cell) else {
                throw RowProblem("The text is \(cell.kind).", "Write it as a string.")
            }
            if !text.utf8.allSatisfy(isSpace) { parts.append(text) }
        }
        guard !parts.isEmpty else { throw RowProblem("The row has no text.", "Remove it.") }
        let id = try layout.idColumn.map { name throws(RowProblem) in
            try json(ofID: value[name] ?? .null, in: row)
        }
        return TextRows.Row(location: row.location, id: id, text: parts.joined(separator: "\n"))
    }

    /// Parsing rounds an integer beyond 63 bits, such as a hash, so the source gives its digits.
    private func json(ofID id: JSONValue, in row: TableRow) throws(RowProblem) -> String {
        guard case .number(let number) = id, abs(number) >= 0x1p63 else { return JSONText.of(id) }
        let words = row.source.split { !"0123456789+-.eE".utf8.contains($0) }
        let found = Set(
            words.map { String(decoding: $0, as: UTF8.self) }.filter { Double($0) == number })
        guard found.count == 1, let digits = found.first else {
            throw RowProblem("The ID is too large a number.", "Write it as a string.")
        }
        return digits
    }
}
