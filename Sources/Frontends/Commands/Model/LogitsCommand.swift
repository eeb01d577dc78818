import JSON
import ModelMeasurement
import TextGeneration
import Tokenizers
import Transformers

/// `bored model logits`: prints next-token logits for a token sequence.
enum LogitsCommand: Command {
    static let specification = CommandSpecification(
        "model logits", "print next-token logits for a token sequence", operands: "SOURCE",
        operandCount: 1...1,
        options: [
            .init(.tokens, .value("ID,ID,..."), "token IDs"),
            .init(.all, .flag, "print logits at every position, not just the last"),
            .init(
                .top, .value("K"),
                "print only the top K (default: all, in token ID order)"),
            .activations, .kvCache, .data, .threads, .kernel, .config, .json,
        ], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let offline = try OfflineModel(settings)
        let shape = offline.model.shape
        let ids = try settings.tokens(for: shape)
        let top = try settings.integer(.top, in: 1...shape.vocabularySize)
        let tokenizer = settings.wantsJSON ? nil : try? offline.tokenizer()
        var positions: [JSONLine] = []
        let isFinite = offline.scorer.listLogits(
            of: ids, atEveryPosition: settings.flag(.all), topCount: top
        ) { listing in
            guard settings.wantsJSON else { return Console.out(listing.text(tokenizer)) }
            positions.append(listing.json)
        }
        guard isFinite else { throw NotFiniteError(model: offline.name) }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("positions", positions)
            Console.line(line.text)
        }
        return 0
    }
}
