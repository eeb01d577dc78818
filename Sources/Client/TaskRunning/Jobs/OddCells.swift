import JSON
import Tables

/// Finds the cells of a file of parameters that a program would silently take for other numbers, as
/// C's `atof` takes `#N/A` for 0.
struct OddCells {
    /// What is odd about one column.
    struct Finding {
        let sentence: String
        /// A word such as `auto` or a chromosome's `X` may well be meant.
        var mayBeMeant = false
        /// A row that is commented out would be a task whichever columns are used.
        var isComment = false
    }

    /// How R, pandas and SQL write a missing value.
    private static let missing = ["na", "n/a", "nan", "null"]

    private let literals: [String]
    private var profile = TableProfile()
    /// For each column, the first cell that is neither a number nor a word.
    private var suspects: [Int: (text: String, location: RowLocation)] = [:]

    /// - Parameter literals: The cells that the user has vouched for.
    init(literals: [String]) { self.literals = literals }

    mutating func add(_ values: [String], at location: RowLocation) {
        var cells = JSONObject()
        for (column, text) in values.enumerated() {
            cells.set(.string(text), for: String(column))
            if suspects[column] == nil, !literals.contains(text), !Self.isNumberOrWord(text) {
                suspects[column] = (text, location)
            }
        }
        profile.add(cells, at: location)
    }

    func finding(in column: Int, named name: String?) -> Finding? {
        guard let values = profile[String(column)] else { return nil }
        let place = name.map { " in the column \(quoted($0))" } ?? ""
        if let (text, location) = suspects[column],
            2 * values.numberCount >= profile.rowCount + (text.isEmpty ? 1 : 0)
                || Self.isTypeset(text)
        {
            return Finding(
                sentence: "\(location.capitalized) has \(text.isEmpty ? "no value" : quoted(text))"
                    + "\(place), where a plain number is expected. Correct or remove it, or pass "
                    + "it as it is with --literal \(quoted(text)).",
                isComment: column == 0 && text.hasPrefix("#"))
        }
        guard let cell = values.oddCell, !literals.contains(cell.text) else { return nil }
        return Finding(
            sentence: "\(cell.location) has \(quoted(cell.text))\(place), among numbers.",
            mayBeMeant: true)
    }

    private static func isNumberOrWord(_ cell: String) -> Bool {
        if Double(cell)?.isNaN == false { return true }
        let words = cell.split(separator: " ")
        guard words.count == 1, let word = words.first, !missing.contains(word.lowercased()) else {
            return false
        }
        func isPlain(_ letter: Character) -> Bool {
            letter.isLetter || letter.isASCII && letter.isNumber
        }
        return word.last.map(isPlain) == true
            && word.allSatisfy { isPlain($0) || "+-_./:".contains($0) }
    }

    /// Whether a cell is a number with a typographic minus or space, or in digits other than ASCII.
    private static func isTypeset(_ cell: String) -> Bool {
        let scalars = cell.unicodeScalars
        let others = scalars.filter { $0.properties.generalCategory != .decimalNumber }
        return others.count < scalars.count && !scalars.allSatisfy(\.isASCII)
            && others.allSatisfy {
                $0.properties.isWhitespace || "-.e\u{2212}\u{FF0E}".unicodeScalars.contains($0)
            }
    }
}
