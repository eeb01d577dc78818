import Checkpoints
import Primitives
import TestFigures
import TestVectors
import Testing
import Transformers

/// The test vectors for sampling, logprobs and the functions they depend on.
private struct SamplingVectors: Decodable {
    struct Word: Decodable { var seed: String, position: Int, word: String }
    struct Exponential: Decodable { var x: String, y: String }
    struct Draw: Decodable {
        var logits: Int, temperature: String, topK: Int, topP: String, seed: String, ids: [Int]
        var temperatureValue: Float { float(temperature) }
        var topPValue: Float { float(topP) }
    }
    struct Penalized: Decodable {
        var logits: Int, temperature: String, topK: Int, topP: String, minP: String
        var repetitionPenalty: String, frequencyPenalty: String, presencePenalty: String
        var biasIDs: [Int], biases: [String], ids: [Int], promptCount: Int, seed: String
        var chosen: [Int]

        func settings() throws -> SamplingSettings {
            try SamplingSettings(
                temperature: float(temperature), topK: topK, topP: float(topP), minP: float(minP),
                repetitionPenalty: float(repetitionPenalty),
                frequencyPenalty: float(frequencyPenalty),
                presencePenalty: float(presencePenalty),
                biases: zip(biasIDs, biases).map { .init(id: $0, value: float($1)) },
                seed: try #require(UInt64(seed)))
        }
    }
    struct Likelihoods: Decodable { var logits: Int, best: [Int], values: [String] }
    var words: [Word], exponentials: [Exponential], logits: [String], draws: [Draw]
    var penalized: [Penalized], likelihoods: [Likelihoods], logarithms: [Exponential]
    var tables: [[Float]] { logits.map { line in line.split(separator: " ").map { float($0) } } }
}

private func float(_ hexadecimal: some StringProtocol) -> Float {
    Float(bitPattern: UInt32(hexadecimal, radix: 16) ?? 0)
}

extension Sampler {
    fileprivate mutating func draw(_ logits: [Float], position: Int) -> Int {
        draw(logits.span, position: position)
    }

    fileprivate mutating func draw(
        _ logits: [Float], position: Int, ids: [Int], promptCount: Int
    ) -> Int {
        draw(logits.span, position: position, ids: ids, promptCount: promptCount)
    }
}

private func likelihoods(_ logits: [Float], of id: Int) -> LogProbabilities {
    LogProbabilities(logits.span, of: id, bestCount: 5)
}

@Suite struct `the sampler` {
    private let vectors: SamplingVectors

    init() throws { vectors = try VectorFiles.load(SamplingVectors.self, "sampling.json") }

    @Test func `draws the words of the vectors`() throws {
        #expect(vectors.words.count == 20)
        for vector in vectors.words {
            let seed = try #require(UInt64(vector.seed))
            let word = PositionRandom.word(seed: seed, position: vector.position)
            #expect(word == UInt64(vector.word, radix: 16))
        }
    }

    @Test func `has the exponentials of the vectors`() throws {
        #expect(vectors.exponentials.count == 52)
        for vector in vectors.exponentials {
            let x = Double(bitPattern: try #require(UInt64(vector.x, radix: 16)))
            #expect(ExactMath.exponential(x).bitPattern == UInt64(vector.y, radix: 16))
        }
        #expect(ExactMath.exponential(.nan) == 0)
        #expect(ExactMath.exponential(-.infinity) == 0)
    }

    @Test(.slow) func `chooses the ids of the vectors`() throws {
        let tables = vectors.logits.map { line in line.split(separator: " ").map { float($0) } }
        #expect(vectors.draws.count == 560)
        for vector in vectors.draws {
            let settings = try SamplingSettings(
                temperature: vector.temperatureValue, topK: vector.topK, topP: vector.topPValue,
                seed: try #require(UInt64(vector.seed)))
            var sampler = Sampler(settings)
            let ids = vector.ids.indices.map {
                sampler.draw(tables[vector.logits], position: $0)
            }
            #expect(ids == vector.ids)
        }
    }

    @Test func `chooses the ids of the vectors with penalties, biases and a least likelihood`()
        throws
    {
        let tables = vectors.tables
        #expect(vectors.penalized.count == 168)
        for vector in vectors.penalized {
            var sampler = Sampler(try vector.settings())
            // Run twice, because buffers are reused between draws.
            for _ in 0..<2 {
                let chosen = vector.chosen.indices.map { position in
                    sampler.draw(
                        tables[vector.logits], position: position, ids: vector.ids,
                        promptCount: vector.promptCount)
                }
                #expect(chosen == vector.chosen)
            }
        }
    }

    @Test func `says how likely tokens were, as the vectors do`() throws {
        for vector in vectors.logarithms {
            let x = Double(bitPattern: try #require(UInt64(vector.x, radix: 16)))
            #expect(ExactMath.logarithm(x).bitPattern == UInt64(vector.y, radix: 16))
        }
        for vector in vectors.likelihoods {
            let logits = vectors.tables[vector.logits]
            for id in logits.indices {
                let found = likelihoods(logits, of: id)
                #expect(found.best.map(\.id) == vector.best)
                #expect(found.chosen.value.bitPattern == UInt64(vector.values[id], radix: 16))
                #expect(found.chosen.id == id && found.chosen.value <= 0)
            }
        }
    }

    @Test func `a bias forbids a token, and a penalty ends a loop, without a temperature too`()
        throws
    {
        var forbidding = Sampler(
            try SamplingSettings(temperature: 0, biases: [.init(id: 1, value: -100)]))
        #expect(forbidding.draw([1, 3, 2], position: 0) == 2)
        var repeating = Sampler(try SamplingSettings(temperature: 0, frequencyPenalty: 1))
        #expect(repeating.draw([1, 3, 2], position: 3, ids: [0, 1, 1], promptCount: 1) == 2)
        #expect(repeating.draw([1, 3, 2], position: 3, ids: [0, 1, 1], promptCount: 3) == 1)
    }

    @Test func `takes the first of the highest logits, wherever it is`() {
        var random = SeededRandom(seed: 3)
        let rare: [Float] = [.nan, -.infinity, 0, -0.0, 1, .infinity]
        for count in 1...300 {
            var logits = (0..<count).map { _ in -Float(1 + random.below(9)) }
            for _ in 0..<random.below(5) { logits[random.below(count)] = rare[random.below(6)] }
            let highest = logits.filter { $0 > -.infinity }.max()
            #expect(Sampler.best(logits.span) == highest.flatMap(logits.firstIndex) ?? 0)
        }
    }

    @Test func `draws evenly below one`() {
        var counts = [Int](repeating: 0, count: 16)
        for position in 0..<16_000 {
            let uniform = PositionRandom.uniform(seed: 9, position: position)
            #expect(uniform >= 0 && uniform < 1)
            counts[Int(uniform * 16)] += 1
        }
        // Sixteen bins of 1,000: six standard deviations are 184.
        #expect(counts.allSatisfy { abs($0 - 1_000) < 184 })
    }

    @Test(.slow) func `follows the probabilities`() throws {
        // e^0 : e^-1 : e^-2 = 0.665 : 0.245 : 0.090
        var sampler = Sampler(try SamplingSettings(temperature: 1, seed: 5))
        var counts = [0, 0, 0]
        for position in 0..<10_000 { counts[sampler.draw([-1, 0, -2], position: position)] += 1 }
        #expect(abs(counts[1] - 6_652) < 300)
        #expect(abs(counts[0] - 2_447) < 300)
        #expect(abs(counts[2] - 900) < 200)
    }

    /// A naive implementation of the sampling in arithmetic.md, which sorts the whole vocabulary.
    private func plainDraw(_ logits: [Float], _ settings: SamplingSettings, position: Int) -> Int {
        let ranked = logits.indices.sorted { (-logits[$0], $0) < (-logits[$1], $1) }
        let selected = settings.topK == 0 ? ranked : Array(ranked.prefix(settings.topK))
        func weight(_ id: Int) -> Double {
            let distance = Double(logits[id]) - Double(logits[ranked[0]])
            return ExactMath.exponential(distance / Double(settings.temperature))
        }
        var end = Double.infinity
        var nucleus = selected
        if settings.topP < 1 {
            let total = selected.sorted().reduce(0) { $0 + weight($1) }
            nucleus = []
            end = 0
            for id in selected {
                nucleus.append(id)
                end += weight(id)
                if end >= Double(settings.topP) * total { break }
            }
        } else {
            end = selected.sorted().reduce(0) { $0 + weight($1) }
        }
        let target = PositionRandom.uniform(seed: settings.seed, position: position) * end
        var reached = 0.0
        for id in nucleus {
            reached += weight(id)
            if reached > target { return id }
        }
        return nucleus[nucleus.count - 1]
    }

    @Test(.slow, arguments: UInt64(0)..<12)
    func `draws what a sort of the whole vocabulary gives`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        // Logits with a wide range, a narrow range, nearly equal values, and few distinct values
        // including both zeros.
        let logits = (0..<5_000).map { _ -> Float in
            let part = Float(random.below(1 << 20)) / Float(1 << 20)
            return switch seed % 4 {
            case 0: 30 * part - 15
            case 1: 17 + part / 100
            case 2: Float(17).nextUp * (part < 0.5 ? 1 : 1 + Float.ulpOfOne)
            default: [-0.0, 0.0, -1, 2, -.infinity][random.below(5)]
            }
        }
        for (topK, topP) in [(0, Float(1)), (0, 0.9), (700, 1), (700, 0.5), (3, 1)] {
            let settings = try SamplingSettings(
                temperature: 1.7, topK: topK, topP: topP, seed: seed)
            var sampler = Sampler(settings)
            for position in 0..<8 {
                let plain = plainDraw(logits, settings, position: position)
                #expect(sampler.draw(logits, position: position) == plain)
            }
        }
    }

    @Test func `takes the lower of two best ids`() {
        var sampler = Sampler(.greedy)
        #expect(sampler.draw([1, 3, 3, 2], position: 0) == 1)
        #expect(sampler.draw([-.infinity, .nan, -5, -5], position: 0) == 2)
        #expect(sampler.draw([.nan, .nan], position: 0) == 0)
    }

    @Test func `does not depend on earlier draws`() throws {
        let settings = try SamplingSettings(temperature: 1.2, topK: 5, topP: 0.9, seed: 77)
        let logits = (0..<50).map { Float(($0 * 37) % 50) / 10 }
        var used = Sampler(settings)
        for position in 0..<20 { _ = used.draw(logits.reversed(), position: position) }
        var fresh = Sampler(settings)
        for position in 0..<20 {
            #expect(used.draw(logits, position: position) == fresh.draw(logits, position: position))
        }
    }

    @Test(arguments: [
        (Float(-0.1), Float(1), Float(0), Float(0)), (1.1, 1, 0, 0), (.nan, 1, 0, 0), (0, 0, 0, 0),
        (0, -1, 0, 0), (0, .infinity, 0, 0), (0, 1, 101, 0), (0, 1, .nan, 0), (0, 1, 0, -101),
    ])
    func `refuses penalties out of range`(
        minP: Float, repetition: Float, frequency: Float, presence: Float
    ) {
        #expect(throws: GenerationError.self) {
            try SamplingSettings(
                temperature: 1, minP: minP, repetitionPenalty: repetition,
                frequencyPenalty: frequency, presencePenalty: presence)
        }
    }

    @Test func `refuses biases that are too many, too large, or name an id twice`() {
        let wrong: [[SamplingSettings.Bias]] = [
            [.init(id: 1, value: 1), .init(id: 0, value: 1), .init(id: 1, value: 2)],
            [.init(id: -1, value: 1)], [.init(id: 0, value: .nan)], [.init(id: 0, value: 2_000)],
            (0..<2_000).map { .init(id: $0, value: 1) },
        ]
        for biases in wrong {
            #expect(throws: GenerationError.self) {
                try SamplingSettings(temperature: 1, biases: biases)
            }
        }
    }

    @Test(arguments: [
        (Float(-1), 0, Float(1)), (.nan, 0, 1), (101, 0, 1), (1, -1, 1), (1, 0, 0), (1, 0, 1.5),
        (1, 0, .nan),
    ])
    func `refuses settings out of range`(temperature: Float, topK: Int, topP: Float) {
        #expect(throws: GenerationError.self) {
            try SamplingSettings(temperature: temperature, topK: topK, topP: topP)
        }
    }
}
