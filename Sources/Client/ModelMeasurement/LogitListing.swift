public import JSON
public import Tokenizers

/// The logits of one position, or the highest of them, as text or JSON.
public struct LogitListing {
    private let position: Int
    private let logits: [Float]
    /// The IDs of the highest logits; nil if all logits are listed.
    private let topIDs: [Int]?

    init(_ logits: [Float], at position: Int, topCount: Int?) {
        self.position = position
        self.logits = logits
        topIDs = topCount.map { Self.best(logits, $0) }
    }

    /// A line for each token: the position, the ID, the logit and, given a tokenizer, the text.
    public func text(_ tokenizer: Tokenizer?) -> String {
        (topIDs ?? Array(logits.indices)).map { id in
            let piece = tokenizer.map {
                "  " + JSONText.quoted($0.decode([id], skipSpecial: false))
            }
            return "\(position)  \(id)  \(logits[id])\(piece ?? "")\n"
        }.joined()
    }

    public var json: JSONLine {
        var line = JSONLine()
        line.add("position", position)
        guard let topIDs else {
            line.add("logits", logits)
            return line
        }
        line.add(
            "top",
            topIDs.map { id in
                var entry = JSONLine()
                entry.add("id", id)
                entry.add("logit", raw: JSONText.number(logits[id]))
                return entry
            })
        return line
    }

    /// The IDs of the `count` highest logits, highest first. Ties go to the lower ID.
    private static func best(_ logits: [Float], _ count: Int) -> [Int] {
        let order = logits.indices.sorted {
            logits[$0] > logits[$1] || (logits[$0] == logits[$1] && $0 < $1)
        }
        return Array(order.prefix(count))
    }
}
