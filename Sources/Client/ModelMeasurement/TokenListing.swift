public import JSON
public import Tokenizers

/// The ID and string of each token of a text, as a table or JSON.
public struct TokenListing {
    private let ids: [Int]
    private let pieces: [String]

    public init(_ ids: [Int], _ tokenizer: Tokenizer) {
        self.ids = ids
        pieces = ids.map { tokenizer.text(of: $0) }
    }

    /// Each token's ID and quoted string.
    public var rows: [[String]] { zip(ids, pieces).map { ["\($0)", $1.debugDescription] } }

    /// The rows as lines of any length, with the columns two spaces apart.
    public var text: String {
        let width = "\(ids.max() ?? 0)".utf8.count + 2
        return rows.map { row in
            row[0] + String(repeating: " ", count: width - row[0].utf8.count) + row[1] + "\n"
        }.joined()
    }

    public var json: JSONLine {
        var line = JSONLine()
        line.add("ids", ids)
        line.add("pieces", pieces)
        return line
    }
}
