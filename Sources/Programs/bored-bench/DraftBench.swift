import Platform
import Primitives
import Tensors
import Transformers

/// Measures the speedup from speculative decoding over a slow network, by generating the same
/// responses with and without it. The model computes every token, and the network is simulated by
/// adding one round trip per step.
enum DraftBench {
    /// The tokens, duration and draft counts of one generated response.
    private struct Outcome {
        var ids: [Int]
        var microseconds: UInt64
        var draftedCount: Int
        var heldCount: Int
    }

    static func run(_ model: LocalModel) throws {
        for roundTrip in [UInt64(0), 50_000] {
            for (what, prompt, answer) in DraftTexts.all {
                var words = WordTable()
                let ids = (prompt: words.ids(of: prompt), answer: words.ids(of: answer))
                try compare(what, roundTrip) { drafter in
                    try generate(ids.prompt, ids.answer, model, drafter, roundTrip)
                }
            }
            // A random model loops under greedy decoding, and never repeats at a high temperature.
            for (what, temperature) in [("that loops", Float(0)), ("without repeats", 1.5)] {
                try compare("text " + what, roundTrip) { drafter in
                    try generate(
                        [1, 5, 9], nil, temperature: temperature, model, drafter, roundTrip)
                }
            }
        }
    }

    private static func compare(
        _ what: String, _ roundTrip: UInt64, _ outcome: ((any Drafter)?) throws -> Outcome
    ) throws {
        let (plain, drafted) = (try outcome(nil), try outcome(PromptLookup()))
        report(
            "speculative decoding, \(what), round trip \(roundTrip / 1_000) ms",
            "\(rounded(Double(plain.microseconds) / Double(drafted.microseconds))) times as fast, "
                + "\(drafted.heldCount) of \(drafted.draftedCount) drafts accepted, "
                + (plain.ids == drafted.ids ? "same output" : "DIFFERENT OUTPUT"))
    }

    /// Generates a response, one step at a time. The model computes every token, but if there is a
    /// script, the next token ID comes from that.
    private static func generate(
        _ prompt: [Int], _ script: [Int]?, temperature: Float = 0, _ model: LocalModel,
        _ drafter: (any Drafter)?, _ roundTrip: UInt64
    ) throws -> Outcome {
        var generation = try generation(
            prompt, script?.count ?? 160, try SamplingSettings(temperature: temperature, seed: 1),
            model)
        var run = localRun(generation, model)
        var (networkTime, decodeStart) = (Interval.zero, Instant?.none)
        func now() -> Instant { SystemClock.now() + networkTime }
        while true {
            if let drafter { generation.draft(with: Drafting(drafter, now: now)) }
            let start = now()
            guard let rows = generation.nextRows(at: start) else { break }
            run.truncate(to: rows.start)
            run.append(generation.ids(of: rows)[...], outputRowCount: rows.yieldingRowCount)
            guard rows.yieldsToken else {
                generation.accept(rows)
                continue
            }
            let logits = (0..<rows.yieldingRowCount).flatMap { run.logits(row: $0) }
            let stage = UInt32(now().since(start).microseconds)
            networkTime = networkTime + .microseconds(Int(roundTrip))
            var rest = script?[generation.answerIDs.count...]
            generation.accept(
                rows, logits: logits.span, stageMicroseconds: [stage], at: now(),
                forced: { rest?.popFirst() }, tell: { _ in true })
            decodeStart = decodeStart ?? now()
        }
        return outcome(of: generation, at: now().since(decodeStart ?? now()).microseconds)
    }

    private static func generation(
        _ prompt: [Int], _ count: Int, _ sampling: SamplingSettings, _ model: LocalModel
    ) throws -> Generation {
        try Generation(
            promptIDs: prompt,
            settings: GenerationSettings(sampling: sampling, maximumTokenCount: count),
            vocabularySize: model.shape.vocabularySize, contextLength: model.shape.contextLength)
    }

    private static func localRun(_ generation: Generation, _ model: LocalModel) -> LocalRun {
        LocalRun(
            model, kernels: Kernels(level: .detected),
            positionCount: generation.positionCountMaximum, rowCountMaximum: 64)
    }

    private static func outcome(of generation: Generation, at microseconds: UInt64) -> Outcome {
        Outcome(
            ids: generation.ids, microseconds: microseconds,
            draftedCount: generation.draftedCount, heldCount: generation.heldDraftCount)
    }
}

/// A simple tokenizer for the benchmark texts. A token is a word with its leading space, a line
/// break with the following indentation, or any other single character.
private struct WordTable {
    private var numbers: [String: Int] = [:]

    mutating func ids(of text: String) -> [Int] {
        var (ids, word): ([Int], String) = ([], "")
        func isLetter(_ sign: Character) -> Bool { sign.isLetter || sign.isNumber }
        for sign in text {
            let goesOn =
                switch word.last {
                case nil: true
                case " " where word.first == "\n": sign == " "
                case "\n", " ": sign == " " || (word == " " && isLetter(sign))
                case let last?: isLetter(last) && isLetter(sign)
                }
            if !goesOn {
                ids.append(number(of: word))
                word = ""
            }
            word.append(sign)
        }
        return ids + [number(of: word)]
    }

    private mutating func number(of word: String) -> Int {
        if let number = numbers[word] { return number }
        numbers[word] = numbers.count
        return numbers.count - 1
    }
}

/// Prompts and scripted responses in which the response repeats parts of the prompt, as in a code
/// edit or a quotation.
enum DraftTexts {
    static let all = [
        ("a code edit", code + editing, editedCode),
        ("a summary with quotations", page + summing, summary),
    ]

    private static let code = """
        func average(_ numbers: [Double]) -> Double {
            var sum = 0.0
            for number in numbers {
                sum += number
            }
            return sum / Double(numbers.count)
        }

        func spread(_ numbers: [Double]) -> Double {
            let middle = average(numbers)
            var sum = 0.0
            for number in numbers {
                let distance = number - middle
                sum += distance * distance
            }
            return (sum / Double(numbers.count)).squareRoot()
        }

        func report(_ readings: [Double]) {
            print("average", average(readings))
            print("spread", spread(readings))
        }

        """

    private static let editing = """

        Empty arrays must give nil, and the spread is to be of a sample. Write the file anew.

        """

    private static let editedCode = """
        func average(_ numbers: [Double]) -> Double? {
            guard !numbers.isEmpty else { return nil }
            var sum = 0.0
            for number in numbers {
                sum += number
            }
            return sum / Double(numbers.count)
        }

        func spread(_ numbers: [Double]) -> Double? {
            guard numbers.count > 1, let middle = average(numbers) else { return nil }
            var sum = 0.0
            for number in numbers {
                let distance = number - middle
                sum += distance * distance
            }
            return (sum / Double(numbers.count - 1)).squareRoot()
        }

        func report(_ readings: [Double]) {
            print("average", average(readings) ?? "of nothing")
            print("spread", spread(readings) ?? "of too few")
        }

        """

    private static let page = """
        The harbour of the town was built twice. The first time, in the year of the great frost, \
        the masons set the stones straight on the mud, and within ten winters the western wall \
        had sunk by the height of a man. Fishermen who had paid for it with a tenth of their \
        catch were not amused. The second time a miller who had never seen the sea had an idea: \
        he let them sink old barges full of gravel first, and build on those. The council laughed \
        at him for an evening, tried it in one corner, and then did it everywhere. The wall has \
        stood for two hundred years since, and divers say that the barges are still there, with \
        their ribs as hard as iron. What nobody foresaw is that the gravel would become a home for \
        lobsters, which the town had never had before. Today more people come for these than for \
        the fish, and the miller has a street of his own.

        """

    private static let summing = """

        Sum this up in some sentences, and quote what matters.

        """

    private static let summary = """
        It took two attempts. At first "the masons set the stones straight on the mud, and within \
        ten winters the western wall had sunk by the height of a man". Help came from outside the \
        trade: "a miller who had never seen the sea had an idea: he let them sink old barges full \
        of gravel first, and build on those". It held: "The wall has stood for two hundred years \
        since, and divers say that the barges are still there, with their ribs as hard as iron". A \
        surprise came with it, since "the gravel would become a home for lobsters, which the town \
        had never had before". That is why the man "has a street of his own".
        """
}
