import JSON
public import Platform
import Primitives
import Tables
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
    }

    /// The words that start a list of values or of files. Those with a plus link it to the last.
    public static let separators = [":::", ":::+", "::::", "::::+"]

    private var sources: [Source] = []
    public private(set) var count = 1
    /// The first row of each CSV or TSV file.
    private(set) var headers: [[String]] = []

    /// Reads the words of a command line from its first separator on.
    public init(_ words: ArraySlice<String>) throws(DataError) {
        var rest = words
        while let separator = rest.popFirst() {
            let items = rest.prefix { !Self.separators.contains($0) }
            rest = rest.dropFirst(items.count)
            guard !items.isEmpty else { throw DataError("\(separator) needs something after it.") }
            let added =
                separator.hasPrefix("::::")
                ? try items.map(Self.read) : [Self.list(items)]
            headers += added.filter(\.hasHeader).map { $0.names.compactMap(\.self) }
            for source in added { try add(source, isLinked: separator.hasSuffix("+")) }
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
            Source(names: last.names + source.names, rows: zip(last.rows, source.rows).map(+)))
    }

    /// A word with line breaks, as from `"$(seq 3)"`, is a value for each line.
    private static func list(_ words: ArraySlice<String>) -> Source {
        let lines = words.flatMap { $0.split(separator: "\n", omittingEmptySubsequences: false) }
        return Source(names: [nil], rows: lines.map { [String($0)] })
    }

    private static func read(_ path: String) throws(DataError) -> Source {
        var (source, byteCount) = (Source(names: [nil], rows: []), 0)
        do throws(TableError) {
            // A line that looks like JSON may be just a value, so only the name makes a table.
            let hints = TableReader.Hints(format: TableFormat(fileName: path) ?? .plain)
            var table = try TableReader(path: path, hints: hints)
            source.hasHeader = [.csv, .tsv].contains(table.format)
            while let row = try table.next() {
                if table.format == .plain, source.gap == nil, row.line > source.rows.count + 1 {
                    source.gap = "Line \(source.rows.count + 1) of \(path)"
                }
                if source.rows.isEmpty, let first = try? row.value.get().object {
                    source.names = first.keys
                }
                do throws(RowProblem) {
                    source.rows.append(try values(of: row.value.get(), named: source.names))
                } catch {
                    throw TableError("\(row.place) of \(path): \(error.cause) \(error.remedy)")
                }
                byteCount += source.rows[source.rows.count - 1].reduce(0) {
                    $0 + 16 + $1.utf8.count
                }
                guard byteCount <= Limits.jobParameterByteCount else {
                    let limit = Limits.jobParameterByteCount >> 20
                    throw TableError("\(path) has over \(limit) MiB of values. Split it.")
                }
            }
        } catch {
            throw DataError(error.description)
        }
        guard !source.rows.isEmpty else { throw DataError("\(path) has no values.") }
        // A separator at the end of each line is no column.
        if source.names.count > 1, source.names.last == String(source.names.count),
            source.rows.allSatisfy({ $0.last == "" })
        {
            source = Source(names: source.names.dropLast(), rows: source.rows.map { $0.dropLast() })
        }
        if source.hasHeader, let doubt = SpreadsheetHabits.doubt(about: source.rows) {
            throw DataError("\(path) \(doubt) To pass it as it is, write the table as JSON Lines.")
        }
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

    /// The values of a task, counted from 1. The last source varies fastest.
    public func values(ofTask number: Int) -> [String] {
        var rest = number - 1
        return sources.reversed().map { source in
            defer { rest /= source.rows.count }
            return source.rows[rest % source.rows.count]
        }.reversed().flatMap { $0 }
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
