import Tensors
import Transformers

/// How the tensors of a Hugging Face model differ from the stored ones.
extension ModelShape {
    /// Returns the row of a Hugging Face query or key projection that is stored as `row`.
    ///
    /// Stored models have GGUF's row order, whichever format they were imported from. Hugging Face
    /// models pair the two halves of a head for RoPE, so the rows of a model that rotates adjacent
    /// dimensions were interleaved. Latent attention rotates adjacent dimensions in both formats.
    func huggingFaceRow(ofRotatedRow row: Int) -> Int {
        guard rotation.style == .neighbouringPairs, attention.latent == nil else { return row }
        let (head, dimension) = row.quotientAndRemainder(dividingBy: attention.headSize)
        return head * attention.headSize + dimension % 2 * (attention.headSize / 2) + dimension / 2
    }

    /// Whether a section is a norm whose Hugging Face weights are 1 less than the stored ones.
    func huggingFaceCentersNorm(_ role: PieceLayout.Role) -> Bool {
        let norms: [PieceLayout.Role] = [
            .attentionNorm, .feedForwardNorm, .postAttentionNorm, .postFeedForwardNorm, .queryNorm,
            .keyNorm, .finalNorm,
        ]
        return switch architecture {
        case .gemma2, .gemma3, .qwen35, .qwen35moe, .qwen3next, .qwen4: norms.contains(role)
        case .museGlimmer: norms.contains(role) && role != .finalNorm
        default: false
        }
    }
}
