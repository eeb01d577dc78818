public import JSON
import Primitives

/// A way to write rows as text. The raw values are the names that `--format` takes.
public enum TableFormat: String, CaseIterable, Sendable {
    /// A row for each line that is not blank.
    case plain
    /// JSON Lines, a JSON array or concatenated objects.
    case json
    /// RFC 4180, with commas, semicolons, tabs or vertical bars.
    case csv
    case tsv

    /// The format that a file's extension names, behind which it may have that of a compressor.
    public init?(fileName: String) {
        var parts = fileName.lowercased().split(separator: ".").dropFirst()
        if ["gz", "gzip", "zst", "zstd"].contains(parts.last) { parts.removeLast() }
        switch parts.last {
        case "json", "jsonl", "ndjson": self = .json
        case "csv": self = .csv
        case "tsv", "tab": self = .tsv
        default: return nil
        }
    }
}

/// Reads the rows of a file of any size, in memory for about one row.
public struct TableReader {
    /// Returns the next bytes of a file, or none at its end.
    public typealias Source = () throws(TableError) -> [UInt8]

    /// What the caller knows about a file.
    public struct Hints {
        /// The format, or nil to tell it from the file's name and start.
        public var format: TableFormat?
        /// The columns, in lowercase, that show a file with another extension to be a table.
        public var knownColumns: [String] = []
        /// Whether CSV and TSV start with a header. If not, the columns are called 1, 2 and so on.
        public var hasHeader = true
        /// Whether a list that starts with this value is one row, rather than the whole table.
        public var startsRow: (JSONValue) -> Bool = { _ in false }
        /// The size of a row of JSON, CSV or TSV, up to `Limits.tableLineByteCount`.
        public var rowByteLimit = Limits.tableRowByteCount
        /// Parses a row of JSON.
        public var parse: ([UInt8]) throws(JSONError) -> JSONValue = { bytes throws(JSONError) in
            try JSONValue(parsing: bytes)
        }

        public init(format: TableFormat? = nil) { self.format = format }
    }

    public let name: String
    public let format: TableFormat
    private let rowByteLimit: Int
    private var window: TextWindow
    private var scanner: any RowScanner
    private var hasEnded = false

    /// The rows that have been passed over so far.
    public var omissions: Omissions { scanner.omissions }

    /// Reads the start of a file. Throws if it is neither a table nor plain text.
    ///
    /// - Parameter name: The file's name, for messages and as a hint at its format.
    public init(_ name: String, hints: Hints, source: @escaping Source) throws(TableError) {
        (self.name, rowByteLimit) = (name, hints.rowByteLimit)
        window = try TextWindow(source, name: name)
        format =
            hints.format ?? TableFormat(fileName: name)
            ?? Self.format(of: window.bytes, knownColumns: hints.knownColumns)
        scanner =
            switch format {
            case .plain: LineScanner(file: name)
            case .json: JSONScanner(file: name, hints: hints)
            case .csv, .tsv:
                DelimitedScanner(
                    file: name, start: window.bytes, isTSV: format == .tsv, hints: hints)
            }
    }

    /// Reads a file that is in memory.
    public init(_ name: String, hints: Hints, bytes: [UInt8]) throws(TableError) {
        var rest = bytes[...]
        try self.init(name, hints: hints) {
            defer { rest = rest.dropFirst(1 << 16) }
            return Array(rest.prefix(1 << 16))
        }
    }

    private static func format(of text: [UInt8], knownColumns: [String]) -> TableFormat {
        let start = text.drop(while: isSpace).prefix(1 << 16)
        let opening = start.lazy.filter { !isSpace($0) }
        if [#"{""#, "{'", #"[{""#, "[{'", "[[{"].contains(where: { opening.starts(with: $0.utf8) })
        {
            return .json
        }
        // A comment or a damaged line may precede the first row.
        let lines = start.split(separator: lineFeed, maxSplits: 5).prefix(5)
        let keys = lines.flatMap { (try? JSONValue(parsing: Array($0)))?.object?.keys ?? [] }
        if keys.contains(where: { knownColumns.contains($0.lowercased()) }) { return .json }
        let header = lines.first ?? []
        let names = header.split { ",;\t".utf8.contains($0) }.map {
            String(decoding: trimmed($0).filter { $0 != 0x22 }, as: UTF8.self).lowercased()
        }
        let areNames = names.allSatisfy {
            $0.allSatisfy { $0.isLetter || "_0123456789".contains($0) }
        }
        guard names.count(where: knownColumns.contains) >= (areNames ? 1 : 2), names.count > 1
        else {
            return .plain
        }
        return header.contains(0x09) ? .tsv : .csv
    }

    /// The format that the first lines suggest for a file that was taken for plain text.
    public var suspectedFormat: TableFormat? {
        guard format == .plain else { return nil }
        let start = window.bytes.prefix(1 << 16)
        let isWhole = window.isComplete && start.count == window.bytes.count
        let lines = start.split(separator: lineFeed).dropLast(isWhole ? 0 : 1)
        let counts = lines.prefix(20).map { trimmed($0).count { $0 == 9 } }
        if counts.count > 1, counts.allSatisfy({ $0 > 0 && $0 == counts[0] }) { return .tsv }
        // A title may precede the header.
        for (number, line) in lines.prefix(4).enumerated() {
            let text = Array(start[line.startIndex..<lines[lines.count - 1].endIndex])
            guard DelimitedScanner.rowCount(ofTableIn: text) >= (number == 0 ? 2 : 5) else {
                continue
            }
            return line.contains(9) ? .tsv : .csv
        }
        return nil
    }

    /// Returns the next row, or nil after the last one, and after one that hides the others.
    public mutating func next() throws(TableError) -> TableRow? {
        while !hasEnded {
            var attempt = scanner
            attempt.isShort = false
            var row = attempt.next(in: window.bytes)
            if attempt.isShort, !window.isComplete {
                guard window.bytes.count - scanner.index > Limits.tableLineByteCount else {
                    try window.advance(by: exchange(&scanner.index, with: 0))
                    continue
                }
                let problem = RowProblem.tooLarge(
                    format == .plain ? Limits.tableLineByteCount : rowByteLimit)
                row = TableRow(line: row?.line ?? 1, value: .failure(problem), hidesOthers: true)
            }
            (scanner, hasEnded) = (attempt, row?.hidesOthers ?? true)
            row?.file = name
            return row
        }
        return nil
    }

    /// Reads a whole file of plain text instead of its rows. Nil if it is larger than `limit`.
    public mutating func wholeText(limit: Int) throws(TableError) -> [UInt8]? {
        while !window.isComplete, window.bytes.count <= limit { try window.advance(by: 0) }
        return window.bytes.count <= limit ? window.bytes : nil
    }
}

/// Finds the lines that are not blank, without leading and trailing whitespace.
private struct LineScanner: RowScanner {
    var index = 0
    var isShort = false
    var omissions = Omissions()
    private let file: String
    private var line = 0

    init(file: String) { self.file = file }

    mutating func next(in text: [UInt8]) -> TableRow? {
        while index < text.count {
            let end = text[index...].firstIndex(of: lineFeed) ?? text.count
            let unmarked = droppingMarks(text[index..<end])
            if unmarked.startIndex > index { omissions.hasInnerMarks = true }
            let bytes = trimmed(unmarked)
            (index, line, isShort) = (min(end + 1, text.count), line + 1, end == text.count)
            guard !bytes.isEmpty else {
                omissions.add(.blankRow, at: RowLocation(file: file, line: line))
                continue
            }
            let string = String(validating: bytes, as: UTF8.self)
            return TableRow(
                line: line, value: string.map { .success(.string($0)) } ?? .failure(.notUTF8))
        }
        isShort = true
        return nil
    }
}

func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    let rest = bytes.drop(while: isSpace)
    return rest[..<(rest.lastIndex { !isSpace($0) }.map { $0 + 1 } ?? rest.startIndex)]
}
