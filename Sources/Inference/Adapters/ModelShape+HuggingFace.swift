import Tensors
import Transformers

/// How the tensors of a Hugging Face model differ from the stored ones.
extension ModelShape {
    /// A shape records only the architecture that a model runs as, so Ministral 3 is recognized by
    /// its query scaling, and Gemma 1 by its lack of post-norms.
    var isMinistral3: Bool { architecture == .llama && attention.growth != nil }
    var isGemma1: Bool { architecture == .gemma3 && !norms.hasPostNorms }

    /// Returns the row of a Hugging Face query or key projection that is stored as `row`.
    ///
    /// Stored models have GGUF's row order, whichever format they were imported from. Hugging Face
    /// models pair the two halves of a head for RoPE, so the rows of a model that rotates adjacent
    /// dimensions were interleaved. Latent attention rotates adjacent dimensions in both formats.
    func huggingFaceRow(ofRotatedRow row: Int) -> Int {
        let (head, dimension) = row.quotientAndRemainder(dividingBy: attention.headSize)
        // GLM-4 rotates adjacent dimensions there, and only GLM-OCR's are stored as halves.
        if architecture == .glm4 {
            let (half, pair) = dimension.quotientAndRemainder(dividingBy: attention.headSize / 2)
            return rotation.style == .halves ? head * attention.headSize + 2 * pair + half : row
        }
        guard rotation.style == .neighbouringPairs, attention.latent == nil else { return row }
        return head * attention.headSize + dimension % 2 * (attention.headSize / 2) + dimension / 2
    }

    /// The order of a Gated DeltaNet layer's value heads in a Hugging Face tensor that has
    /// `size` rows or columns for each, or nil if it is the stored order. There they are grouped by
    /// key head, and here the key heads take turns.
    func huggingFaceValueOrder(size: Int) -> (@Sendable (Int) -> Int)? {
        guard let net = recurrence?.deltaNet, net.takesKeysInTurn else { return nil }
        return { index in
            let (turn, key) = (index / size).quotientAndRemainder(dividingBy: net.keyHeadCount)
            return (key * net.valueHeadCount / net.keyHeadCount + turn) * size + index % size
        }
    }

    /// Whether a section is a norm whose Hugging Face weights are 1 less than the stored ones.
    func huggingFaceCentersNorm(_ role: PieceLayout.Role) -> Bool {
        let norms: [PieceLayout.Role] = [
            .attentionNorm, .feedForwardNorm, .postAttentionNorm, .postFeedForwardNorm, .queryNorm,
            .keyNorm, .finalNorm,
        ]
        return switch architecture {
        case .gemma2, .gemma3, .qwen35, .qwen35moe, .qwen3next, .qwen4, .minimaxM3:
            norms.contains(role)
        case .museGlimmer: norms.contains(role) && role != .finalNorm
        default: false
        }
    }
}
