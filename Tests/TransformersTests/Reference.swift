import Tensors
import TestModels
import Transformers

extension ReferenceModels {
    /// Loads a reference model from its GGUF file or its Hugging Face directory.
    static func model(_ path: String) throws -> LocalModel {
        try LocalModel(try PieceBuilder(try checkpoint(path)))
    }
}

/// The expected results for one model file, from `reference/<model>.json`.
struct ReferenceSection: Decodable {
    /// One prompt and its expected outputs.
    struct Case: Decodable {
        var prompt: String
        var promptIDs: [Int]
        var greedyIDs: [Int]
        var fullText: String
        var safeStepCount: Int
        var top5: [[[Float]]]
        var lastLogits: [Float]

        /// The number of steps before the top token's lead becomes small enough for rounding to
        /// change it.
        var stepCount: Int { min(safeStepCount, greedyIDs.count) }

        enum CodingKeys: String, CodingKey {
            case prompt
            case promptIDs = "prompt_ids"
            case greedyIDs = "greedy_ids"
            case fullText = "full_text"
            case safeStepCount = "steps_before_first_margin_below_0_01"
            case top5 = "top5_first_positions"
            case lastLogits = "last_prompt_position_logits"
        }
    }

    /// A text and its expected perplexity.
    struct Perplexity: Decodable {
        var text: String
        var ids: [Int]
        var perplexity: Double
        var first: [Double]

        enum CodingKeys: String, CodingKey {
            case text, ids, perplexity
            case first = "first_16_token_nll"
        }
    }

    var cases: [Case]
    var perplexity: [Perplexity]?
}

/// The expected results for each variant of a model, by name.
struct ReferenceVariants: Decodable {
    var variants: [String: ReferenceSection]
}

let fastestKernels = Kernels(level: .detected)
