import JSON
public import Platform
import Primitives
public import Tables
import Tasks
import TextInput

/// The values that a job's tasks get, as GNU parallel takes them: every combination of one row from
/// each source.
public struct JobParameters: Sendable {
    /// A list of values, or several that are linked, or a table.
    private struct Source {
        /// The names of a table's columns, and nil for each other list.
        var names: [String?]
        var rows: [[String]]
        /// Whether the names are the first row of CSV or TSV, which may really be values.
        var hasHeader = false
        /// Where a file of lines has a blank one between two values.
        var gap: String?
        /// For each row that repeats the used values of earlier ones, how many there are of those.
        var repeats: [Int: Int] = [:]
        /// What is odd about each column.
        var findings: [OddCells.Finding?] = [nil]
        var omissions = Omissions()
    }

    /// The words that start a list of values or of files. Those with a plus link it to the last.
    public static let separators = [":::", ":::+", "::::", "::::+"]

    private var sources: [Source] = []
    public private(set) var count = 1
    public private(set) var omissions = Omissions()
    /// The files and directories with values.
    private(set) var paths: [String] = []
    /// The first row of each CSV or TSV file.
    private(set) var headers: [[String]] = []
    /// The positions of the values that reach a task, in the order of their use.
    private var usedColumns: [Int] = []

    /// Reads the words of a command line from its first separator on.
    public init(_ words: ArraySlice<String>, literals: [String]) throws(DataError) {
        var rest = words
        while let separator = rest.popFirst() {
            let items = rest.prefix { !Self.separators.contains($0) }
            rest = rest.dropFirst(items.count)
            guard !items.isEmpty else { throw DataError("\(separator) needs something after it.") }
            if separator.hasPrefix("::::") { paths += items }
            let added =
                separator.hasPrefix("::::")
                ? try items.map { path throws(DataError) in try Self.read(path, literals: literals)
                } : [Self.list(items)]
            headers += added.filter(\.hasHeader).map { $0.names.compactMap(\.self) }
            for source in added {
                omissions.add(source.omissions)
                try add(source, isLinked: separator.hasSuffix("+"))
            }
        }
        for source in sources {
            guard source.rows.count <= Limits.jobTaskCount / count else {
                throw DataError(
                    "A job has at most \(Limits.jobTaskCount) tasks. Give fewer values.")
            }
            count *= source.rows.count
        }
    }

    private mutating func add(_ source: Source, isLinked: Bool) throws(DataError) {
        guard isLinked, let last = sources.popLast() else { return sources.append(source) }
        if let gap = last.gap ?? source.gap {
            throw DataError(
                "\(gap) is blank, which would shift the pairs. Fill it in or remove it.")
        }
        guard last.rows.count == source.rows.count else {
            throw DataError(
                "Linked lists must be equally long, but have \(last.rows.count) and "
                    + "\(source.rows.count) values.")
        }
        sources.append(
            Source(
                names: last.names + source.names, rows: zip(last.rows, source.rows).map(+),
                findings: last.findings + source.findings))
    }

    /// A word with line breaks, as from `"$(seq 3)"`, is a value for each line.
    private static func list(_ words: ArraySlice<String>) -> Source {
        let lines = words.flatMap { $0.split(separator: "\n", omittingEmptySubsequences: false) }
        return Source(names: [nil], rows: lines.map { [String($0)] })
    }

    private static func read(_ path: String, literals: [String]) throws(DataError) -> Source {
        var (source, byteCount) = (Source(names: [nil], rows: []), 0)
        var oddCells = OddCells(literals: literals)
        do throws(TableError) {
            let input = try InputPaths([path])
            // A line that looks like JSON may be just a value, so only the name makes a table.
            var table = try JoinedTable(files: input.files, omissions: input.omissions) {
                file throws(TableError) in
                try TableReader(
                    path: file, hints: .init(format: TableFormat(fileName: file) ?? .plain))
            }
            source.hasHeader = [.csv, .tsv].contains(table.reader.format)
            var previous: RowLocation?
            while let row = try table.next() {
                let line = 1 + (previous?.file == row.file ? previous?.line ?? 0 : 0)
                previous = row.location
                if table.reader.format == .plain, source.gap == nil, row.line > line {
                    source.gap = "Line \(line) of \(row.file)"
                }
                if source.rows.isEmpty, let first = try? row.value.get().object {
                    source.names = first.keys
                }
                do throws(RowProblem) {
                    source.rows.append(try values(of: row.value.get(), named: source.names))
                } catch {
                    throw TableError("\(row.location.capitalized): \(error.cause) \(error.remedy)")
                }
                oddCells.add(source.rows[source.rows.count - 1], at: row.location)
                byteCount += source.rows[source.rows.count - 1].reduce(0) {
                    $0 + 16 + $1.utf8.count
                }
                guard byteCount <= Limits.jobParameterByteCount else {
                    let limit = Limits.jobParameterByteCount >> 20
                    throw TableError("\(path) has over \(limit) MiB of values. Split it.")
                }
            }
            source.omissions = table.omissions
        } catch {
            throw DataError(error.description)
        }
        guard !source.rows.isEmpty else { throw DataError("\(path) has no values.") }
        // A separator at the end of each line is no column.
        if source.names.count > 1, source.names.last == String(source.names.count),
            source.rows.allSatisfy({ $0.last == "" })
        {
            source.names.removeLast()
            source.rows = source.rows.map { $0.dropLast() }
        }
        if source.hasHeader, let doubt = SpreadsheetHabits.doubt(about: source.rows) {
            throw DataError("\(path) \(doubt) To pass it as it is, write the table as JSON Lines.")
        }
        source.findings = source.names.enumerated().map { oddCells.finding(in: $0, named: $1) }
        return source
    }

    private static func values(of row: JSONValue, named names: [String?]) throws(RowProblem)
        -> [String]
    {
        guard row.object.map({ Set($0.keys) }) ?? [] == Set(names.compactMap { $0 }) else {
            throw RowProblem("The row has other columns than the first.", "Give all rows the same.")
        }
        return try names.map { name throws(RowProblem) in
            let value = name.map { row[$0] ?? .null } ?? row
            if let number = value.number, !number.isFinite { return "\(number)" }
            if value.object?.keys == ["bytes"], value["bytes"]?.integer != nil {
                throw RowProblem(
                    "A value is binary data.", "Write it as text, or remove its column.")
            }
            let text = value == .null ? "" : value.string ?? JSONText.of(value)
            // An integer beyond 64 bits, such as a seed, has been rounded to a Double's digits.
            if case .number(let number) = value, abs(number) >= 0x1p63, text.utf8.count > 18 {
                throw RowProblem("The number \(text) is too long.", "Write it as a string.")
            }
            return text
        }
    }

    /// The name of each of a task's values, if it has one.
    public var names: [String?] { sources.flatMap(\.names) }

    /// Notes which values reach the tasks, and checks those. Returns warnings.
    ///
    /// - Parameter named: The columns that are referred to by name.
    mutating func use(_ columns: [Int], named: Set<String>) throws(DataError) -> [String] {
        if let name = named.sorted().first(where: isAmbiguous) {
            throw DataError(
                "Several tables have the column \(quoted(name)), and each row of one would be "
                    + "combined with rows of the others. To run them as one table, put them in a "
                    + "directory and name that. Otherwise rename the column.")
        }
        let findings = sources.flatMap(\.findings).enumerated().compactMap {
            columns.contains($0) || $1?.isComment == true ? $1 : nil
        }
        if let mistake = findings.first(where: { !$0.mayBeMeant }) {
            throw DataError(mistake.sentence)
        }
        usedColumns = columns
        let used = Set(columns)
        for (column, name) in names.enumerated() where !used.contains(column) {
            guard let name else {
                omissions.add(.list, "{\(column + 1)}")
                continue
            }
            if !named.contains(name) { omissions.add(.column, quoted(name)) }
        }
        var start = 0
        for (place, source) in sources.enumerated() {
            let own = columns.map { $0 - start }.filter(source.names.indices.contains)
            var counts: [Int: Int] = [:]
            for (number, row) in source.rows.enumerated() {
                let hash = own.map { row[$0] }.hashValue
                sources[place].repeats[number] = counts[hash]
                counts[hash, default: 0] += 1
            }
            start += source.names.count
        }
        return findings.map(\.sentence)
    }

    /// Linked tables may share a column on which they agree, such as an ID.
    private func isAmbiguous(_ name: String) -> Bool {
        let owners = sources.filter { $0.names.contains(name) }
        guard owners.count == 1, let source = owners.first else { return owners.count > 1 }
        let columns = source.names.indices.filter { source.names[$0] == name }
        return columns.dropFirst().contains { other in
            source.rows.contains { $0[other] != $0[columns[0]] }
        }
    }

    /// A task's row in each source. Tasks are counted from 1, and the last source varies fastest.
    private func rows(ofTask number: Int) -> [Int] {
        var rest = number - 1
        return sources.reversed().map { source in
            defer { rest /= source.rows.count }
            return rest % source.rows.count
        }.reversed()
    }

    public func values(ofTask number: Int) -> [String] {
        zip(sources, rows(ofTask: number)).flatMap { $0.rows[$1] }
    }

    /// What gives a task its random numbers and its clock. It follows from the task's values, so it
    /// stays the same when others are added or removed. Tasks with equal values get different ones.
    func seed(ofTask number: Int) -> UInt64 {
        guard !sources.isEmpty else { return 1 }
        let values = values(ofTask: number)
        var writer = ByteWriter()
        for column in usedColumns { writer.writeString(values[column]) }
        for (source, row) in zip(sources, rows(ofTask: number)) {
            writer.writeVarint(source.repeats[row] ?? 0)
        }
        return Blob(writer.bytes).reference.digest.bytes.prefix(8).reduce(0) {
            $0 << 8 | UInt64($1)
        }
    }

    /// All names and values, as bytes that differ if they do.
    public var encoded: [UInt8] {
        var writer = ByteWriter()
        for source in sources {
            writer.writeVarint(source.names.count)
            writer.writeVarint(source.rows.count)
            for text in source.names.map({ $0 ?? "" }) + source.rows.joined() {
                writer.writeString(text)
            }
        }
        return writer.bytes
    }
}
