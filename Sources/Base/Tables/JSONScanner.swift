import JSON
import Primitives

/// Finds the records in JSON Lines, a JSON array or concatenated JSON objects, and continues after
/// a damaged one.
struct JSONScanner: RowScanner {
    var index = 0
    var isShort = false
    var omissions = Omissions()
    private let file: String
    private let hints: TableReader.Hints
    private var line = 1
    /// The number of bytes before `index` on its line, and of those that are its indentation.
    private var (column, indentation) = (0, 0)
    /// Whether only separators precede `index` on its line.
    private var isFirstOnLine = true
    private var count = 0
    private var isInArray = false
    /// Whether `[` may open an array of records, which it can't among JSON Lines.
    private var mayOpenArray = true

    private static let byColumns = RowProblem(
        "The table is stored by columns.", "In pandas, write it with to_json(orient='records').")

    init(file: String, hints: TableReader.Hints) { (self.file, self.hints) = (file, hints) }

    mutating func next(in text: [UInt8]) -> TableRow? {
        skipSeparators(in: text)
        guard index < text.count else {
            isShort = true
            guard exchange(&isInArray, with: false) else { return nil }
            let problem = RowProblem(
                "The file ends before the ] that closes its array.",
                "Check that the file is complete.")
            return TableRow(line: column == 0 ? line - 1 : line, value: .failure(problem))
        }
        count += 1
        if isOpening(text[index]) { mayOpenArray = false }
        let isDelimited = isOpening(text[index]) || isInArray
        let balanced = isDelimited ? endOfValue(at: index, in: text) : nil
        let end = balanced ?? endOfDamage(in: text)
        let startsLine = isFirstOnLine && !(isInArray && column > indentation)
        let source = Array(text[index..<end])
        var row = TableRow(
            line: line, item: startsLine ? nil : count, value: parse(source), source: source)
        row.hidesOthers = balanced == nil && isInArray && column > indentation
        if count == 1, let columns = try? row.value.get().object?.values, !columns.isEmpty,
            columns.allSatisfy({ $0["0"] != nil })
        {
            (row.value, row.hidesOthers) = (.failure(Self.byColumns), true)
        }
        advance(to: end, in: text)
        isFirstOnLine = false
        return row
    }

    private mutating func advance(to end: Int, in text: [UInt8]) {
        while let found = text[index..<end].firstIndex(of: lineFeed) {
            (line, index, isFirstOnLine) = (line + 1, found + 1, true)
            (column, indentation) = (0, 0)
        }
        if column == indentation { indentation += text[index..<end].prefix(while: isSpace).count }
        (column, index) = (column + end - index, end)
    }

    private mutating func skipSeparators(in text: [UInt8]) {
        while index < text.count {
            let byte = text[index]
            if byte == UInt8(ascii: "["), mayOpenArray, opensArrayOfRecords(in: text) {
                (isInArray, mayOpenArray) = (true, false)
            } else if byte == UInt8(ascii: "]"), isInArray {
                (isInArray, mayOpenArray) = (false, true)
            } else if case let end = droppingMarks(text[index...]).startIndex, end > index {
                index = end
                continue
            } else if byte == lineFeed, column == indentation, !isInArray {
                omissions.add(.blankRow, at: RowLocation(file: file, line: line))
            } else if !isSpace(byte), byte != UInt8(ascii: ",") {
                return
            }
            advance(to: index + 1, in: text)
        }
    }

    /// Whether the `[` at `index` encloses records. Otherwise it starts one.
    private mutating func opensArrayOfRecords(in text: [UInt8]) -> Bool {
        guard let first = text[(index + 1)...].firstIndex(where: { !isSpace($0) }),
            text[first] == UInt8(ascii: "{"), let end = endOfValue(at: first, in: text),
            case .success(let value) = parse(Array(text[first..<end]))
        else { return true }
        return !hints.startsRow(value)
    }

    private func isOpening(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "{") || byte == UInt8(ascii: "[")
    }

    /// The index after the value at `start`, or nil if its brackets or quotes don't balance.
    ///
    /// Every unclosed record adds a level of nesting, so the limit on that also bounds how often a
    /// byte is scanned.
    private mutating func endOfValue(at start: Int, in text: [UInt8]) -> Int? {
        if !isOpening(text[start]), text[start] != UInt8(ascii: "\"") {
            let end = text[start...].firstIndex { ",]\n".utf8.contains($0) }
            isShort = isShort || end == nil
            return end
        }
        var closers: [UInt8] = []
        var (index, previous) = (start, UInt8(ascii: ":"))
        while index < text.count {
            let byte = text[index]
            index += 1
            switch byte {
            case UInt8(ascii: "\""):
                while index < text.count, text[index] != byte {
                    if text[index] == UInt8(ascii: "\\") { index += 1 }
                    if index < text.count, text[index] == lineFeed { return nil }
                    index += 1
                }
                index += 1
                if closers.isEmpty, index <= text.count { return index }
            case UInt8(ascii: "{"), UInt8(ascii: "["):
                let isElement =
                    closers.last == UInt8(ascii: "]")
                    && (previous == UInt8(ascii: "[") || previous == UInt8(ascii: ","))
                guard isElement || previous == UInt8(ascii: ":"),
                    closers.count < Limits.nestingDepth
                else { return nil }
                closers.append(byte == UInt8(ascii: "{") ? UInt8(ascii: "}") : UInt8(ascii: "]"))
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                guard closers.popLast() == byte else { return nil }
                if closers.isEmpty { return index }
            default: if isSpace(byte) { continue }
            }
            previous = byte
        }
        isShort = true
        return nil
    }

    /// Where a damaged record ends: before the next line that opens a record, or closes the array,
    /// and is indented no further. Text that is no record at all ends with its line.
    private mutating func endOfDamage(in text: [UInt8]) -> Int {
        var end = text[index...].firstIndex(of: lineFeed) ?? text.count
        while isOpening(text[index]), end < text.count {
            let next = droppingMarks(text[(end + 1)...].prefix { $0 != lineFeed })
            guard let first = next.firstIndex(where: { !isSpace($0) }) else {
                end = next.endIndex
                continue
            }
            let isBoundary = isOpening(text[first]) || isInArray && text[first] == UInt8(ascii: "]")
            if isBoundary, first - next.startIndex <= indentation { break }
            end = next.endIndex
        }
        isShort = isShort || end == text.count
        while isSpace(text[end - 1]) { end -= 1 }
        return end
    }

    private func parse(_ bytes: [UInt8]) -> Result<JSONValue, RowProblem> {
        guard bytes.count <= hints.rowByteLimit else {
            return .failure(.tooLarge(hints.rowByteLimit))
        }
        do { return .success(try hints.parse(bytes)) } catch {
            return .failure(SyntaxProblem.of(error, in: bytes, line: line, column: column))
        }
    }
}
