public import Store
import Transformers
import Wire

/// The drafter that speculative decoding would use for a model, or the one to download for it.
public struct SuitableDrafter: Sendable {
    public enum Origin: String, Sendable { case mtpLayer, stored, published }

    public let origin: Origin
    /// A stored model's name, or the name by which a published one is downloaded.
    public let name: String
    /// Whether it is a draft head, which works only if the client runs the model's last layers.
    public let isHead: Bool
    /// The bytes of weights that drafting one token reads.
    let tokenByteCount: Double

    /// The smallest instruction-tuned model of a family, and the models with its vocabulary.
    private struct Published {
        let source: String
        let architectures: [Architecture]
        let vocabularySizes: ClosedRange<Int>
        let weightCount: UInt64
        let bitsPerWeight: Double
    }

    private static let published = [
        Published(
            source: "Qwen/Qwen3-0.6B-GGUF:Q8_0", architectures: [.qwen3, .qwen3moe],
            vocabularySizes: 151_643...152_064, weightCount: 596_000_000, bitsPerWeight: 8.5),
        Published(
            source: "Qwen/Qwen2.5-0.5B-Instruct-GGUF:Q4_0", architectures: [.qwen2],
            vocabularySizes: 151_643...152_064, weightCount: 494_000_000, bitsPerWeight: 5.6),
        Published(
            source: "bartowski/Llama-3.2-1B-Instruct-GGUF:Q4_K_M", architectures: [.llama],
            vocabularySizes: 128_256...128_256, weightCount: 1_236_000_000, bitsPerWeight: 5.2),
        Published(
            source: "ggml-org/gemma-3-1b-it-GGUF:Q4_K_M", architectures: [.gemma3],
            vocabularySizes: 262_144...262_208, weightCount: 1_000_000_000, bitsPerWeight: 6.4),
        Published(
            source: "HuggingFaceTB/SmolLM2-135M-Instruct", architectures: [.llama],
            vocabularySizes: 49_152...49_152, weightCount: 135_000_000, bitsPerWeight: 16),
    ]

    /// The sizes of Gemma 4 by their hidden size, and the weight count of each one's draft head.
    private static let gemma4Heads: [Int: (size: String, weightCount: Double)] = [
        1_536: ("E2B", 78e6), 2_560: ("E4B", 79e6), 3_840: ("12B", 420e6),
        2_816: ("26B-A4B", 420e6), 5_376: ("31B", 470e6),
    ]

    /// Returns nil if no drafter is known to suit.
    ///
    /// - Parameter isLocal: whether this computer would run the model by itself.
    public init?(for model: PlannedModel, in store: ModelStore?, isLocal: Bool) {
        let shape = model.outline.shape
        guard shape.generatesText else { return nil }
        let known = Self.published.first {
            $0.architectures.contains(shape.architecture)
                && $0.vocabularySizes.contains(shape.vocabularySize)
        }
        // Without the tokenizers at hand, only a relative is sure to have the same vocabulary.
        let family = known?.architectures ?? [shape.architecture]
        func cheapest(where suits: (ModelShape) -> Bool) -> PlannedModel? {
            guard let store,
                let first = store.cheapestModels(where: suits).first(where: \.hasAllPieces)
            else { return nil }
            return try? PlannedModel(first, in: store)
        }
        let storedHead = isLocal ? cheapest { $0.isDraftHead(of: shape) } : nil
        let head =
            isLocal && shape.architecture == .gemma4 ? Self.gemma4Heads[shape.hiddenSize] : nil
        isHead = storedHead != nil || head != nil
        let stored =
            isHead
            ? storedHead : cheapest { $0.mayDraft(for: shape) && family.contains($0.architecture) }
        if model.outline.mtpByteCount > 0 {
            (origin, name) = (.mtpLayer, "MTP layer")
            tokenByteCount = model.workload.decodeByteCount(ofLast: 1)
        } else if let stored {
            (origin, name) = (.stored, stored.source)
            tokenByteCount = stored.workload.decodeByteCount(ofLast: .max)
        } else if let head {
            (origin, name) = (.published, "google/gemma-4-\(head.size)-it-assistant")
            tokenByteCount = 2 * head.weightCount
        } else if let known, known.weightCount <= shape.drafterWorkLimit {
            (origin, name) = (.published, known.source)
            tokenByteCount = Double(known.weightCount) * known.bitsPerWeight / 8
        } else {
            return nil
        }
    }
}

extension ModelWorkload {
    /// The bytes that a token reads in the last `count` layers and the output head.
    fileprivate func decodeByteCount(ofLast count: Int) -> Double {
        layers.suffix(count).reduce(Double(headByteCount)) { $0 + $1.decodeByteCount }
    }
}
