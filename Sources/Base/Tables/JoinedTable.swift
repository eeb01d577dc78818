import JSON

/// Reads several files as one table, with one of them open at a time.
public struct JoinedTable {
    public let files: [String]
    /// The first file's name and the number of others, for messages.
    public let name: String
    /// The reader of the current file.
    public var reader: TableReader
    private let open: (String) throws(TableError) -> TableReader
    private var index = 0
    /// The columns that all rows of the current file have had, or nil before its first row.
    private var columns: [String]?
    /// The first file that had rows, with which the others must agree.
    private var first: (name: String, format: TableFormat, columns: [String])?
    private var (hasEnded, hasRows) = (false, false)
    /// What was left out before the current file.
    private var earlier: Omissions

    /// The files and rows that have been left out so far.
    public var omissions: Omissions {
        var all = earlier
        all.add(reader.omissions)
        return all
    }

    /// Opens the first of at least one file.
    ///
    /// - Parameter omissions: What was left out in finding the files.
    public init(
        files: [String], omissions: Omissions = Omissions(),
        open: @escaping (String) throws(TableError) -> TableReader
    ) throws(TableError) {
        earlier = omissions
        (self.files, self.open, reader) = (files, open, try open(files[0]))
        name = reader.name + (files.count > 1 ? " (and \(files.count - 1) more)" : "")
    }

    /// Returns the next row, or nil after the last one, and after one that hides the others. Throws
    /// at the end of a file whose columns disagree with those of the first.
    public mutating func next() throws(TableError) -> TableRow? {
        while !hasEnded {
            guard let row = try reader.next() else {
                if !hasRows { earlier.add(.emptyFile, reader.name) }
                hasEnded = try !openNextFile()
                continue
            }
            if files.count > 1, case .success(let value) = row.value {
                columns = (columns ?? value.object?.keys ?? []).filter { value[$0] != nil }
            }
            (hasEnded, hasRows) = (row.hidesOthers, true)
            return row
        }
        return nil
    }

    /// Moves `reader` to the next file, and returns false if there is none.
    public mutating func openNextFile() throws(TableError) -> Bool {
        if let columns = columns.take() { try compare(columns) }
        guard index + 1 < files.count else { return false }
        (index, hasRows, earlier) = (index + 1, false, omissions)
        reader = try open(files[index])
        return true
    }

    private mutating func compare(_ columns: [String]) throws(TableError) {
        guard let first else { return first = (reader.name, reader.format, columns) }
        let (own, expected) = (Set(columns), Set(first.columns))
        guard own != expected else { return }
        // JSON leaves out optional fields, so there each file must have one that the other lacks.
        let formats = [first.format, reader.format]
        if formats.contains(.json), !formats.contains(.plain),
            own.isSubset(of: expected) || expected.isSubset(of: own)
        {
            return
        }
        let lists = [columns, first.columns].map {
            $0.isEmpty ? "no columns" : "the columns \(quoted(columns: $0))"
        }
        throw TableError(
            "\(reader.name) has \(lists[0]), but \(first.name) has \(lists[1]). Give only files "
                + "with the same columns.")
    }
}
