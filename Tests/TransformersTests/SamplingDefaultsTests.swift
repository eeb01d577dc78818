import Checkpoints
import ModelFiles
import Testing
import Transformers

/// Tests reading a model's recommended sampling parameters.
struct SamplingDefaultsTests {
    private static func advice(inFolder text: String) throws -> SamplingDefaults {
        var builder = DirectoryBuilder()
        builder.others = [("generation_config.json", text)]
        return SamplingDefaults(try builder.open())
    }

    @Test func `what makers advise is read from both formats`() throws {
        let expected = SamplingDefaults(
            temperature: 0.6, topK: 20, topP: 0.95, minP: 0.05, repetitionPenalty: 1.05)
        let folder = try Self.advice(
            inFolder: """
                {"do_sample": true, "temperature": 0.6, "top_k": 20, "top_p": 0.95, "min_p": 0.05,
                 "repetition_penalty": 1.05, "eos_token_id": 3}
                """)
        #expect(folder == expected)
        var builder = GGUFBuilder.llama()
        builder.add("general.sampling.temp", Float(0.6))
        builder.add("general.sampling.top_k", 20)
        builder.add("general.sampling.top_p", Float(0.95))
        builder.add("general.sampling.min_p", Float(0.05))
        builder.add("general.sampling.penalty_repeat", Float(1.05))
        #expect(SamplingDefaults(try builder.open()) == expected)
        #expect(expected.values.map(\.value) == [0.6, 20, 0.95, 0.05, 1.05])
    }

    @Test func `files that choose at all mean transformers' own values where they have none`()
        throws
    {
        // The settings that Gemma 3 ships with.
        let some = try Self.advice(inFolder: "{\"do_sample\": true, \"top_k\": 64}")
        #expect(some == SamplingDefaults(temperature: 1, topK: 64, topP: 1))
        #expect(try Self.advice(inFolder: "{\"eos_token_id\": [2, 3]}").isEmpty)
        #expect(SamplingDefaults(try GGUFBuilder.llama().open()).isEmpty)
    }

    @Test func `suppressed tokens are read from both of their fields`() throws {
        let advice = try Self.advice(
            inFolder: #"{"suppress_tokens": [3, 1, 3], "bad_words_ids": [[2], [0, 1]]}"#)
        #expect(advice.suppressedIDs == [1, 2, 3] && !advice.isEmpty)
        #expect(throws: CheckpointError.self) {
            try Self.advice(inFolder: #"{"suppress_tokens": "all"}"#)
        }
    }

    @Test(arguments: [(48, [5, 258_882, 258_883]), (42, [5])])
    func `Gemma 4 12B never writes its marks, whatever its files say`(layers: Int, ids: [Int])
        throws
    {
        let parts = UncheckedShape(
            architecture: .gemma4, layerCount: layers, hiddenSize: 8, vocabularySize: 262_144,
            contextLength: 8, norms: .init(epsilon: 1e-6))
        var advice = SamplingDefaults()
        advice.suppressedIDs = [5, 262_144]
        #expect(advice.completed(for: try ModelShape(parts)).suppressedIDs == ids)
    }

    @Test func `settings that would change a response are named, unless they are off`() throws {
        var builder = DirectoryBuilder()
        let text = """
            {"num_beams": 4, "typical_p": 1.0, "no_repeat_ngram_size": 3, "use_cache": true,
             "bad_words_ids": [[0, 1]], "begin_suppress_tokens": [], "novel": 7, "max_length": 9,
             "temperature": "0.3", "top_p": 7, "top_k": -1}
            """
        builder.others = [("generation_config.json", text)]
        let names = try builder.open().unsupportedSettings
        #expect(
            names.sorted().joined(separator: " ")
                == "bad_words_ids no_repeat_ngram_size novel num_beams temperature top_p")
    }

    @Test func `advice that no request could follow is left out`() throws {
        let advice = try Self.advice(
            inFolder: """
                {"temperature": -1, "top_k": -1, "top_p": 0, "min_p": "much",
                 "repetition_penalty": 1.1}
                """)
        #expect(advice == SamplingDefaults(repetitionPenalty: 1.1))
        #expect(SamplingDefaults(temperature: .nan, topP: 1.5, minP: 2).isEmpty)
    }
}
