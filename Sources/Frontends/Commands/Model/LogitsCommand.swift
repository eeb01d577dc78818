import JSON
import TextGeneration
import Tokenizers
import Transformers

/// `bored model logits`: prints next-token logits for a token sequence.
enum LogitsCommand: Command {
    static let specification = CommandSpecification(
        "model logits", "print next-token logits for a token sequence", operands: "SOURCE",
        operandCount: 1...1,
        options: [
            .init("tokens", .value("ID,ID,..."), "token IDs"),
            .init("all", .flag, "print logits at every position, not just the last"),
            .init(
                "top", .value("K"),
                "print only the top K (default: all, in token ID order)"),
            .activations, .data, .threads, .kernel, .config, .json,
        ], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let offline = try OfflineModel(settings)
        let shape = offline.model.shape
        let ids = try settings.tokens(for: shape)
        let top = try settings.integer("top", in: 1...shape.vocabularySize)
        let wantsAll = settings.flag("all")
        let tokenizer = settings.wantsJSON ? nil : try? offline.tokenizer()
        var positions: [JSONLine] = []
        var isFinite = true
        offline.eachLogits(of: ids[...], wants: { wantsAll || $0 == ids.count - 1 }) {
            position, logits in
            isFinite = isFinite && logits.allSatisfy(\.isFinite)
            guard isFinite else { return }
            let ranked = top.map { best(logits, $0) }
            guard settings.wantsJSON else {
                for id in ranked ?? Array(logits.indices) {
                    let piece = tokenizer.map {
                        "  " + JSONText.quoted($0.decode([id], skipSpecial: false))
                    }
                    Console.line("\(position)  \(id)  \(logits[id])" + (piece ?? ""))
                }
                return
            }
            var line = JSONLine()
            line.add("position", position)
            if let ranked {
                line.add(
                    "top",
                    ranked.map { id in
                        var entry = JSONLine()
                        entry.add("id", id)
                        entry.add("logit", raw: JSONText.number(logits[id]))
                        return entry
                    })
            } else {
                line.add("logits", logits)
            }
            positions.append(line)
        }
        guard isFinite else { throw NotFiniteError(model: offline.name) }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("positions", positions)
            Console.line(line.text)
        }
        return 0
    }

    /// The IDs of the `count` highest logits, highest first. Ties go to the lower ID.
    private static func best(_ logits: [Float], _ count: Int) -> [Int] {
        let order = logits.indices.sorted {
            logits[$0] > logits[$1] || (logits[$0] == logits[$1] && $0 < $1)
        }
        return Array(order.prefix(count))
    }
}
