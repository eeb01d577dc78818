public import JSON
import Primitives

/// What the columns of a table hold, over all of its rows and in bounded memory.
public struct TableProfile: Sendable {
    /// The number of rows that have columns.
    public private(set) var rowCount = 0
    /// The columns in the order of their appearance, as many as one row may have.
    public private(set) var columns: [ColumnProfile] = []
    private var indexes: [String: Int] = [:]
    /// The columns that have had a number in every row.
    private var numeric: [Int] = []
    private var start: RowLocation?
    private var (nameByteCount, distinctCount) = (0, 0)

    public init() {}

    public subscript(name: String) -> ColumnProfile? { indexes[name].map { columns[$0] } }

    /// Adds a row, unless it is damaged or has no columns.
    public mutating func add(_ row: TableRow) {
        if case .success(.object(let cells)) = row.value { add(cells, at: row.location) }
    }

    public mutating func add(_ cells: JSONObject, at location: RowLocation) {
        for (name, cell) in zip(cells.keys, cells.values) {
            guard let index = indexes[name] ?? addColumn(name) else { continue }
            distinctCount -= columns[index].distinctCount
            columns[index].add(
                cell, at: location, hasRoom: distinctCount < Limits.tableDistinctCount)
            distinctCount += columns[index].distinctCount
        }
        (rowCount, start) = (rowCount + 1, start ?? location)
        for index in numeric where columns[index].numberCount < rowCount {
            columns[index].firstNonNumber = .init(cells[columns[index].name] ?? .null, at: location)
        }
        numeric = numeric.filter { columns[$0].numberCount == rowCount }
    }

    private mutating func addColumn(_ name: String) -> Int? {
        guard columns.count < Limits.tableColumnCount, nameByteCount < Limits.tableRowByteCount
        else { return nil }
        nameByteCount += name.utf8.count
        indexes[name] = columns.count
        if start == nil { numeric.append(columns.count) }
        columns.append(ColumnProfile(name, firstNonNumber: start.map { .init(.null, at: $0) }))
        return columns.count - 1
    }
}

/// What one column holds. Null, NaN, a blank string and an empty list count as no value.
public struct ColumnProfile: Sendable {
    /// A cell to name in a message.
    public struct Cell: Sendable {
        /// The start of the cell's text, which is empty if the cell is null or missing.
        public let text: String
        public let location: RowLocation

        init(_ value: JSONValue, at location: RowLocation) {
            let whole = value == .null ? "" : value.string ?? JSONText.of(value)
            (text, self.location) = (String(whole.unicodeScalars.prefix(40)), location)
        }
    }

    public let name: String
    public private(set) var valueCount = 0
    /// The values that are numbers, or strings that spell one.
    public private(set) var numberCount = 0
    /// The other strings.
    public private(set) var textCount = 0
    public private(set) var objectCount = 0
    /// The values that have several words, unlike an ID, a date or a URL.
    public private(set) var phraseCount = 0
    /// The size of the texts, including those in lists and objects.
    public private(set) var byteCount = 0
    public private(set) var first: Cell?
    fileprivate var firstNonNumber: Cell?
    private var hashes: Set<UInt64> = []

    fileprivate init(_ name: String, firstNonNumber: Cell?) {
        (self.name, self.firstNonNumber) = (name, firstNonNumber)
    }

    /// The number of different values, up to `Limits.columnDistinctCount`.
    public var distinctCount: Int { hashes.count }
    /// Whether most values differ, unlike those of a category.
    public var isVaried: Bool {
        distinctCount > 1 && distinctCount > min(valueCount / 2, Limits.columnDistinctCount - 1)
    }
    public var meanByteCount: Int { byteCount / max(1, valueCount) }
    /// Whether the values are longer than a title or a name.
    public var isLong: Bool { meanByteCount >= 80 }
    public var isNumeric: Bool { 2 * numberCount > valueCount }
    public var isProse: Bool { 2 * phraseCount > valueCount }
    /// Whether the values differ and are words or sentences. IDs have digits.
    public var isVariedText: Bool {
        isVaried && byteCount > 0 && (isProse || first?.text.contains(where: \.isNumber) == false)
    }
    /// The first cell of a numeric column that is empty, missing or no number.
    public var oddCell: Cell? { isNumeric ? firstNonNumber : nil }

    fileprivate mutating func add(_ cell: JSONValue, at location: RowLocation, hasRoom: Bool) {
        var measure = Measure()
        measure.add(cell)
        switch cell {
        case .null, .array([]): return
        case .number(let number) where number.isNaN: return
        case .integer, .number: numberCount += 1
        case .string(let text):
            guard !text.utf8.allSatisfy(isSpace) else { return }
            let words = text.utf8.count <= 64 ? text.utf8.split(whereSeparator: isSpace) : []
            if words.count == 1, Double(Substring(words[0]))?.isNaN == false {
                (numberCount, measure.byteCount) = (numberCount + 1, 0)
            } else {
                textCount += 1
            }
        case .object: objectCount += 1
        case .bool, .array: break
        }
        valueCount += 1
        byteCount += measure.byteCount
        if measure.isPhrase { phraseCount += 1 }
        first = first ?? Cell(cell, at: location)
        if hashes.count < (hasRoom ? Limits.columnDistinctCount : 2) { hashes.insert(measure.hash) }
    }
}

extension JSONValue {
    /// A hash of the value's numbers and texts, which may continue that of earlier values.
    package func fingerprint(after earlier: UInt64 = 0) -> UInt64 {
        var measure = Measure()
        measure.hash ^= earlier
        measure.add(self)
        return measure.hash
    }
}

/// The size, the kind and an FNV-1a hash of what is in a cell.
private struct Measure {
    var byteCount = 0
    var isPhrase = false
    var hash: UInt64 = 0xCBF2_9CE4_8422_2325

    mutating func add(_ value: JSONValue) {
        mix(value.number?.bitPattern ?? (value.bool == true ? 1 : 0))
        for part in value.array ?? value.object?.values ?? [] { add(part) }
        guard let text = value.string else { return }
        var (wordCount, wideCount, isInWord) = (0, 0, false)
        for byte in text.utf8 {
            mix(UInt64(byte))
            let isLetter = byte >= 0x80 || (byte | 0x20) &- 0x61 < 26
            if isLetter, !isInWord { wordCount += 1 }
            isInWord = isLetter || isInWord && !isSpace(byte)
            // The scripts that put no spaces between words take three bytes for a character.
            if byte >= 0xE0 { wideCount += 1 }
        }
        byteCount += text.utf8.count
        isPhrase = isPhrase || wordCount > 1 || wideCount > 3
    }

    private mutating func mix(_ bits: UInt64) { hash = (hash ^ bits) &* 0x100_0000_01B3 }
}
