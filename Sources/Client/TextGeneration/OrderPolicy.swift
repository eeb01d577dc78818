import Engine
import MeshNode
import Pipelines
import Primitives
import Transformers
import Wire

/// Whether and how a response has another computer generate its tokens, if that computer runs all
/// layers. The output is the same either way, but tokens then travel instead of activations, and
/// none of them waits for a round trip.
public struct OrderPolicy: Sendable {
    /// The tokens that a stage reports at a time if nobody waits for them, and if this process may
    /// find a reason to stop in their text.
    private static let reportCounts = (background: 32, watched: 4)

    /// Whether this process has a better drafter than the stage, which pays on a local network.
    public var prefersNearbyChain = false
    /// Whether the stage may use speculative decoding.
    public var allowsDrafts = true
    /// Whether the response may end at a stop string, which the stage does not look for.
    public var hasTextStops = false
    /// The number of generated tokens after which the caller will hold the response.
    public var heldTokenCount: Int?

    public init() {}

    /// The order that continues a response, or nil if its next tokens have to be sampled here.
    ///
    /// - Parameter constraints: Returns the encoded grammar.
    func order(
        for generation: Generation, as request: RequestID, on stage: NodeID, isBackground: Bool,
        _ node: borrowing Node, constraints: () -> [UInt8]?
    ) -> GenerationOrder? {
        let settings = generation.settings
        guard settings.images.isEmpty, settings.likelihoodCount == nil,
            !settings.keepsPromptLikelihoods, settings.sampling.fitsOrder,
            settings.stopIDs.count <= Limits.stopTokenCount, node.acceptsOrder(request),
            isBackground || !prefersNearbyChain || !node.isNearby(stage),
            let constraints = constraints(), constraints.count <= Limits.constraintByteCount
        else { return nil }
        // The token that outgrows the KV cache needs no place in it.
        var end = min(generation.positionCountMaximum, generation.cachePositionCount + 1)
        if let heldTokenCount, heldTokenCount > generation.answerIDs.count {
            end = min(end, generation.promptCount + heldTokenCount)
        }
        var order = GenerationOrder(
            request, position: generation.acceptedCount, ids: generation.ids,
            promptCount: generation.promptCount, tokenLimit: end - generation.ids.count,
            stopIDs: settings.stopIDs, sampling: settings.sampling.encoded)
        (order.allowsDrafts, order.constraints) = (allowsDrafts, constraints)
        if isBackground {
            order.reportCount =
                hasTextStops ? Self.reportCounts.watched : Self.reportCounts.background
        }
        return order
    }
}
