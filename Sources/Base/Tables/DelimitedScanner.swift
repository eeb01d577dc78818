import JSON
import Primitives

/// Finds the rows of CSV or TSV.
///
/// Some programs quote TSV as they do CSV, and others write quotes as they come. In TSV, a cell
/// therefore counts as quoted only if it ends with its closing quote and does not span rows.
struct DelimitedScanner: RowScanner {
    private static let quote = UInt8(ascii: "\"")

    var index = 0
    var isShort = false
    var omissions = Omissions()
    private let file: String
    private var line = 1
    private var separator: UInt8 = 0x09
    private let isTSV: Bool
    private let hasHeader: Bool
    private let rowByteLimit: Int
    /// The columns' names, once the first row has been read.
    private var names: [String]?
    private var header: Header?
    /// How the same file would start after a byte order mark. It ends a row that lacks a line end.
    private var joint: [UInt8] = []
    /// Whether a space follows each separator of the header, and so is not part of any cell.
    private var isSpaced = false
    /// Whether the last row was the first of a file without a header, and had only short words.
    private var followsWords = false

    /// - Parameter start: The start of the file, whose first line shows the separator of CSV.
    init(file: String, start: [UInt8], isTSV: Bool, hints: TableReader.Hints) {
        self.file = file
        (self.isTSV, hasHeader, rowByteLimit) = (isTSV, hints.hasHeader, hints.rowByteLimit)
        let first = start.drop { $0 == lineFeed }.prefix { $0 != lineFeed }
        if hasHeader { joint = TextEncoding.utf8.mark + first + [lineFeed] }
        guard !isTSV else { return }
        // Excel reads and writes such a line.
        if start.starts(with: "sep=".utf8), start.count > 5, start[5] == lineFeed {
            (separator, index, line) = (start[4], 6, 2)
            return
        }
        let unquoted = first.split(separator: Self.quote, omittingEmptySubsequences: false)
            .enumerated().flatMap { $0 % 2 == 0 ? $1 : [] }
        let counts = ",;\t|".utf8.map { byte in (byte, unquoted.count { $0 == byte }) }
        separator = counts.max { $0.1 < $1.1 }?.0 ?? UInt8(ascii: ",")
    }

    mutating func next(in text: [UInt8]) -> TableRow? {
        while index < text.count {
            let (start, first) = (index, line)
            var row = TableRow(line: first, value: .success(.null))
            do throws(RowProblem) {
                row.hidesOthers = true
                let cells = try cells(in: text)
                let isMarked = droppingMarks(text[start...]).startIndex > start
                if isMarked { omissions.hasInnerMarks = true }
                if cells.allSatisfy({ $0.allSatisfy(isSpace) }) {
                    omissions.add(.blankRow, at: RowLocation(file: file, line: first))
                    continue
                }
                row.hidesOthers = names == nil
                guard index - start <= rowByteLimit else {
                    throw .tooLarge(rowByteLimit)
                }
                let strings = cells.compactMap { String(validating: $0, as: UTF8.self) }
                guard strings.count == cells.count else { throw .notUTF8 }
                if exchange(&followsWords, with: false),
                    strings.contains(where: { Double($0) != nil })
                {
                    row.hidesOthers = true
                    throw RowProblem(
                        "The row has a number, and the first looks like a header.",
                        "Give columns by name, and add a header if there is none.")
                }
                if names == nil {
                    followsWords =
                        !hasHeader
                        && strings.allSatisfy {
                            (1...40).contains($0.utf8.count) && Double($0) == nil
                        }
                    // pandas numbers the columns that have no names, after its index.
                    let numbers = strings.dropFirst(strings[0].isEmpty ? 1 : 0)
                    let isNumbered = numbers.elementsEqual((0..<numbers.count).map(String.init))
                    let isHeader = hasHeader || isNumbered && strings.count > 1
                    var named = isHeader ? cells : cells.map { _ in [] }
                    if isNumbered, strings[0].isEmpty { named[0] = ArraySlice("index".utf8) }
                    names = try Self.names(named)
                    isSpaced = isHeader && cells.dropFirst().allSatisfy { $0.first == 0x20 }
                    if isHeader {
                        header = Header(cells)
                        continue
                    }
                }
                row.hidesOthers = true
                if try header?.isRepeated(by: cells, isMarked: isMarked) == true {
                    omissions.add(.repeatedHeader, at: RowLocation(file: file, line: first))
                    continue
                }
                // A joined file also repeats the line that names its separator.
                if cells.count == 2, cells[1].isEmpty, strings[0] == "sep=" { continue }
                row.hidesOthers = false
                row.value = .success(try object(of: strings))
            } catch {
                row.value = .failure(error)
            }
            return row
        }
        isShort = true
        return nil
    }

    /// The number of rows among the first 20 that have equally many cells, or 0 if the text is more
    /// like prose, whose commas vary in number, and are followed by a space or group digits.
    static func rowCount(ofTableIn text: [UInt8]) -> Int {
        var scanner = Self(file: "", start: text, isTSV: false, hints: .init())
        var rows: [[ArraySlice<UInt8>]] = []
        while rows.count < 20, scanner.index < text.count, let cells = try? scanner.cells(in: text)
        {
            if !cells.allSatisfy(\.isEmpty) { rows.append(cells) }
        }
        guard let first = rows.first, first.count(where: { !$0.isEmpty }) > 1 else { return 0 }
        let regular = rows.filter { $0.count == first.count }
        func isDigit(_ byte: UInt8?) -> Bool { (0x30...0x39).contains(byte ?? 0) }
        let isTight = zip(first, first.dropFirst()).contains {
            $1.first ?? 0x20 != 0x20 && !(isDigit($0.last) && isDigit($1.first))
        }
        let hasNamedNumbers = first.indices.contains { column in
            regular.enumerated().allSatisfy {
                (Double(String(decoding: trimmed($1[column]), as: UTF8.self)) == nil) == ($0 == 0)
            }
        }
        return (isTight || hasNamedNumbers) && 5 * regular.count >= 4 * rows.count
            ? regular.count : 0
    }

    /// A column without a name, such as the index that pandas writes, is called by its number.
    private static func names(_ cells: [ArraySlice<UInt8>]) throws(RowProblem) -> [String] {
        let names = cells.map(trimmed).enumerated().map {
            $1.isEmpty ? "\($0 + 1)" : String(decoding: $1, as: UTF8.self)
        }
        let sorted = names.sorted()
        guard let (twin, _) = zip(sorted, sorted.dropFirst()).first(where: ==) else { return names }
        throw RowProblem(
            "Two columns are called \(quoted(twin)).",
            "Start the file with a row that gives each column a name of its own.")
    }

    private func object(of cells: [String]) throws(RowProblem) -> JSONValue {
        let names = names ?? []
        guard cells.count >= names.count, cells[names.count...].allSatisfy(\.isEmpty) else {
            throw RowProblem(
                "The row has \(cells.count) cells, and the first has \(names.count).",
                "Put double quotes around a cell that has a separator or a line break.")
        }
        var object = JSONObject()
        for (name, cell) in zip(names, cells) {
            object.add(cell.isEmpty ? .null : .string(cell), for: name)
        }
        return .object(object)
    }

    /// Reads the cells of the row at `index`, and moves past it.
    private mutating func cells(in text: [UInt8]) throws(RowProblem) -> [ArraySlice<UInt8>] {
        var cells: [ArraySlice<UInt8>] = []
        index = droppingMarks(text[index...]).startIndex
        while cells.count < Limits.tableColumnCount {
            if let cell = try quotedCell(in: text) {
                cells.append(cell)
            } else {
                var cell = text[index...].prefix { $0 != separator && $0 != lineFeed }
                if let end = cell.indices.first(where: { isJoint(at: $0, in: text) }) {
                    cell = cell[..<end]
                }
                let isPadded = isSpaced && !cells.isEmpty && cell.first == 0x20
                cells.append(cell.dropFirst(isPadded ? 1 : 0))
                index = cell.endIndex
            }
            guard index < text.count else {
                isShort = true
                return cells
            }
            if isJoint(at: index, in: text) { return cells }
            index += 1
            guard text[index - 1] == lineFeed else { continue }
            line += 1
            return cells
        }
        throw RowProblem("The row has over \(Limits.tableColumnCount) cells.", "Remove some.")
    }

    private mutating func isJoint(at position: Int, in text: [UInt8]) -> Bool {
        guard text[position] == 0xEF, !joint.isEmpty else { return false }
        isShort = isShort || position + joint.count > text.count
        return text[position...].starts(with: joint)
    }

    /// Reads the cell at `index` if it is quoted. People also write a space after a comma.
    private mutating func quotedCell(in text: [UInt8]) throws(RowProblem) -> ArraySlice<UInt8>? {
        let start = isTSV ? index : text[index...].drop { $0 == 0x20 }.startIndex
        guard start < text.count, text[start] == Self.quote else { return nil }
        var (cell, end, isClosed) = (ArraySlice<UInt8>(), start + 1, false)
        while !isClosed {
            let part = text[end...].prefix { $0 != Self.quote }
            cell += part
            if isTSV, part.contains(lineFeed), cell.contains(separator) { return nil }
            isShort = isShort || part.endIndex + 1 >= text.count
            guard part.endIndex < text.count else { break }
            end = part.endIndex + 1
            isClosed = end == text.count || text[end] != Self.quote
            guard !isClosed else { break }
            cell.append(Self.quote)
            end += 1
        }
        if !isTSV { end = text[end...].drop { $0 == 0x20 }.startIndex }
        guard isClosed,
            end == text.count || text[end] == separator || text[end] == lineFeed
                || isJoint(at: end, in: text)
        else {
            if isTSV { return nil }
            throw RowProblem(
                isClosed
                    ? "A quoted cell goes on after its closing quote." : "A quote is not closed.",
                #"Write a quote inside a quoted cell as "", and check that the file is complete."#)
        }
        (index, line) = (end, line + cell.count { $0 == lineFeed })
        return cell
    }
}

/// The first row of CSV or TSV, which recurs where files have been joined.
private struct Header {
    private let cells: [ArraySlice<UInt8>]
    /// The names in lowercase, except for numbers, which a row may have too.
    private let words: Set<[UInt8]>

    init(_ cells: [ArraySlice<UInt8>]) {
        self.cells = cells.map(trimmed)
        words = Set(
            self.cells.filter { !$0.isEmpty && Double(String(decoding: $0, as: UTF8.self)) == nil }
                .map(Self.folded))
    }

    private static func folded(_ cell: ArraySlice<UInt8>) -> [UInt8] {
        trimmed(cell).prefix(64).map { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }
    }

    /// Throws for another file's header, whose rows would be read into the wrong columns.
    ///
    /// - Parameter isMarked: Whether a byte order mark shows that a file starts with this row.
    func isRepeated(by row: [ArraySlice<UInt8>], isMarked: Bool) throws(RowProblem) -> Bool {
        // A list of words may contain the name of its column.
        guard row.count > 1 || isMarked else { return false }
        if cells.elementsEqual(row.lazy.map(trimmed)) { return true }
        let names = row.lazy.map(Self.folded)
        let isHeader =
            isMarked
            ? names.contains(where: words.contains)
            : row.count == cells.count && names.allSatisfy(words.contains)
                && Set(names).count == row.count
        guard isHeader else { return false }
        throw RowProblem(
            "The row looks like the header of a joined file, and differs from the first.",
            "Give the files separately or, if the row is data, rename the columns.")
    }
}
