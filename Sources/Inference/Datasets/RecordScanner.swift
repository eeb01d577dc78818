import JSON
import Primitives

/// Finds the records in JSON Lines, a JSON array or concatenated JSON objects, and continues after
/// a damaged one.
struct RecordScanner {
    struct Record {
        var line: Int
        /// The record's number in the file, or nil if it starts its line.
        var item: Int?
        var value: Result<JSONValue, Problem>
        /// Whether the record is damaged so that those after it can't be found.
        var hidesOthers = false
    }

    private let text: [UInt8]
    private var index = 0
    private var line = 1
    private var lineStart = 0
    /// Whether only separators precede `index` on its line.
    private var isFirstOnLine = true
    private var count = 0
    private var isInArray = false
    /// Whether `[` may open an array of records, which it can't among JSON Lines.
    private var mayOpenArray = true

    init(_ text: [UInt8]) { self.text = text }

    mutating func next() -> Record? {
        skipSeparators()
        guard index < text.count else {
            guard isInArray else { return nil }
            isInArray = false
            let problem = Problem(
                "The file ends before the ] that closes its array.",
                "Check that the file is complete.")
            return Record(line: text.last == lineFeed ? line - 1 : line, value: .failure(problem))
        }
        count += 1
        if isOpening(text[index]) { mayOpenArray = false }
        let balanced = isOpening(text[index]) ? endOfValue(at: index) : nil
        let end = balanced ?? endOfDamage()
        var record = Record(line: line, item: isFirstOnLine ? nil : count, value: parse(upTo: end))
        record.hidesOthers = balanced == nil && isInArray && !startsLine
        advance(to: end)
        isFirstOnLine = false
        return record
    }

    private var startsLine: Bool { text[lineStart..<index].reversed().allSatisfy(isSpace) }

    private mutating func advance(to end: Int) {
        while let found = text[index..<end].firstIndex(of: lineFeed) {
            (line, lineStart, index, isFirstOnLine) = (line + 1, found + 1, found + 1, true)
        }
        index = end
    }

    private mutating func skipSeparators() {
        while index < text.count {
            let byte = text[index]
            if byte == UInt8(ascii: "["), mayOpenArray, opensArrayOfRecords {
                (isInArray, mayOpenArray) = (true, false)
            } else if byte == UInt8(ascii: "]"), isInArray {
                (isInArray, mayOpenArray) = (false, true)
            } else if text[index...].starts(with: TextEncoding.utf8.mark) {
                // Concatenated files keep their marks.
                index += TextEncoding.utf8.mark.count - 1
            } else if !isSpace(byte), byte != UInt8(ascii: ",") {
                return
            }
            advance(to: index + 1)
        }
    }

    /// Whether the `[` at `index` encloses records. Otherwise it starts one, a list of messages.
    private var opensArrayOfRecords: Bool {
        guard let first = text[(index + 1)...].firstIndex(where: { !isSpace($0) }) else {
            return true
        }
        guard text[first] == UInt8(ascii: "{") else { return "[]".utf8.contains(text[first]) }
        guard let end = endOfValue(at: first), end - first <= Limits.datasetRecordByteCount,
            let value = try? JSONValue(parsing: Array(text[first..<end]))
        else { return true }
        return !MessageReader.isMessage(value)
    }

    private func isOpening(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "{") || byte == UInt8(ascii: "[")
    }

    /// The index after the bracket that closes the one at `start`, or nil if they don't balance.
    ///
    /// Every unclosed record adds a level of nesting, so the limit on that also bounds how often a
    /// byte is scanned.
    private func endOfValue(at start: Int) -> Int? {
        let text = text.span
        var closers: [UInt8] = []
        var (index, previous) = (start, UInt8(ascii: ":"))
        while index < text.count {
            let byte = text[index]
            index += 1
            switch byte {
            case UInt8(ascii: "\""):
                while index < text.count, text[index] != byte {
                    if text[index] == UInt8(ascii: "\\") { index += 1 }
                    guard index < text.count, text[index] != lineFeed else { return nil }
                    index += 1
                }
                index += 1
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
        return nil
    }

    /// Where a damaged record ends: before the next line that opens a record, or closes the array,
    /// and is indented no further. Text that is no record at all ends with its line.
    private func endOfDamage() -> Int {
        let indentation = text[lineStart...].prefix(while: isSpace).count
        var end = text[index...].firstIndex(of: lineFeed) ?? text.count
        while isOpening(text[index]), end < text.count {
            let next = text[(end + 1)...].prefix { $0 != lineFeed }
            guard let first = next.firstIndex(where: { !isSpace($0) }) else {
                end = next.endIndex
                continue
            }
            let isBoundary = isOpening(text[first]) || isInArray && text[first] == UInt8(ascii: "]")
            if isBoundary, first - next.startIndex <= indentation { break }
            end = next.endIndex
        }
        while isSpace(text[end - 1]) { end -= 1 }
        return end
    }

    private func parse(upTo end: Int) -> Result<JSONValue, Problem> {
        guard end - index <= Limits.datasetRecordByteCount else {
            return .failure(
                Problem(
                    "The example is larger than \(Limits.datasetRecordByteCount >> 20) MiB.",
                    "Split it, and write one example per line."))
        }
        let bytes = Array(text[index..<end])
        do { return .success(try JSONValue(parsing: bytes)) } catch {
            return .failure(
                SyntaxProblem.of(error, in: bytes, line: line, column: index - lineStart))
        }
    }
}
