package import Pipelines
internal import Placement
package import Primitives

/// Searches for nodes to replace the lost stages of a request's chain, in attempts that disturb
/// more and more of the chain.
///
/// The first attempt fills only the gaps, with nodes from outside the chain. The next ones also
/// reassign the layers of the adjacent stages and then of all stages, possibly to the same nodes.
/// Finally, the three attempts are repeated with the nodes that recently failed to reply.
package struct FailoverSearch: Sendable {
    /// The new stages for one range of layers in a request's chain.
    package struct Replacement: Hashable, Sendable {
        package let layers: LayerRange
        package let stages: [StageAssignment]
    }

    /// The layers of the lost stages for which a failover attempt found no replacement.
    package private(set) var missing: [LayerRange] = []
    private let planner: ChainPlanner
    private let silentStages: [NodeID]
    private let isOffline: Bool
    private var attempts: ArraySlice<(reach: Int, allowsSuspects: Bool)>

    /// Starts a search for replacements of the lost stages in a planner's chain.
    ///
    /// - Parameters:
    ///   - silentStages: Stages that have gone silent and may still come back. They get no offer.
    ///   - isOffline: Whether this node's own connection seems to be down. Only this node can then
    ///     replace a stage.
    package init(_ planner: ChainPlanner, silentStages: [NodeID], isOffline: Bool) {
        self.planner = planner
        self.silentStages = silentStages
        self.isOffline = isOffline
        let reaches = [0, 1, planner.chain.count]
        attempts = ArraySlice(reaches.map { ($0, false) } + reaches.map { ($0, true) })
    }

    /// How many stages on each side of a lost stage the next failover attempt reassigns too, or nil
    /// if no attempt is left.
    package var nextReach: Int? { attempts.first?.reach }

    /// Makes the next failover attempt. Returns new stages for every gap in the chain, using no
    /// node twice, or nil if some layers have no eligible holder.
    ///
    /// - Parameter gaps: The lost stages, widened by `nextReach`.
    package mutating func fill(_ gaps: [ChainPlanner.Gap]) -> [Replacement]? {
        guard let attempt = attempts.popFirst() else { return nil }
        let candidates = planner.candidates(allowsSuspects: attempt.allowsSuspects).filter {
            isOffline ? $0.id == planner.own : !silentStages.contains($0.id)
        }
        var taken = planner.chain.indices
            .filter { place in !gaps.contains { $0.places.contains(place) } }
            .map { planner.chain[$0].node }
        var replacements: [Replacement] = []
        var lacking: [LayerRange] = []
        for gap in gaps {
            let choice = planner.choose(
                gap.layers, among: candidates, ends: gap.ends, excluded: taken,
                stageLimit: max(1, Limits.chainStageCount - taken.count))
            switch choice {
            case .stages(let stages):
                taken += stages.map(\.node)
                replacements.append(Replacement(layers: gap.layers, stages: stages))
            case .missing(let layers): lacking += layers
            }
        }
        if attempt.reach == 0, missing.isEmpty { missing = lacking }
        return lacking.isEmpty ? replacements : nil
    }
}
