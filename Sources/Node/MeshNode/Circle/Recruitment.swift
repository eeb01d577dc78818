internal import Placement
package import Primitives
package import Wire

/// Decides which nodes of a circle a client asks to serve a model: as few as have room for it,
/// nearest first.
package struct Recruitment {
    private let model: WantedModel
    /// The nodes that already serve the model, in the circle or not.
    private let servers: [Neighbor]
    /// The nodes of the circle that could be asked: the idle ones first, then by distance.
    private let candidates: [Neighbor]
    /// How much memory is missing even if every node of the circle helps, or nil if it may fit.
    let shortage: ModelShortage?

    /// Nil if there is nobody to ask.
    ///
    /// - Parameters:
    ///   - nodes: Every known node, nearest first.
    ///   - takesModels: Returns whether a node serves the models that this client asks for.
    init?(
        for manifest: ModelManifest, among nodes: [Neighbor],
        resident: NodeSettings.ResidentByteCounts, takesModels: (NodeID) -> Bool
    ) {
        let model = WantedModel(manifest)
        let present = nodes.filter { $0.presence != .leaving }
        // A node that is not idle lists the models that it serves without any layers.
        func isServer(_ node: Neighbor) -> Bool {
            node.serves(model.model)
                || node.presence != .idle && node.holdings.contains { $0.model == model.model }
        }
        let others = present.filter { !isServer($0) && takesModels($0.id) }
        guard !others.isEmpty else { return nil }
        self.model = model
        servers = present.filter(isServer)
        candidates = others.filter { $0.presence == .idle } + others.filter { $0.presence != .idle }
        shortage = ModelShortage(of: manifest, at: servers + candidates, resident: resident)
    }

    /// Orders nodes by their distance in microseconds. Among those that are all close, the ones
    /// that need no copy of the model come first.
    package static func rank(
        _ nodes: [SignedState], for model: Digest, distance: (NodeState) -> Int
    ) -> [SignedState] {
        let ranks = nodes.enumerated().map { index, signed in
            let time = distance(signed.state)
            let isStored = signed.state.holding(of: model)?.hasAllPieces == true
            return (max(time, NodeSettings.closeMicroseconds), isStored ? 0 : 1, time, index)
        }
        return ranks.sorted { $0 < $1 }.map { nodes[$0.3] }
    }

    /// Whether a model would fit the nodes' memory, were it not for one copy of each loaded layer
    /// of the pinned models. Copying its layers would then be in vain.
    package static func isBlocked(
        _ model: ModelManifest, by pinned: [ModelManifest], among nodes: [NodeState]
    ) -> Bool {
        var needed = OrderedTable<Digest, UInt64>()
        for piece in model.layerPieces { needed[piece.root] = piece.byteCount }
        let alone = needed.values.reduce(0, +)
        for pin in pinned {
            guard pin.digest != model.digest else { return false }
            let held = nodes.compactMap { $0.holding(of: pin.digest)?.layers }
            for (layer, piece) in pin.layerPieces.enumerated()
            where held.contains(where: { $0.contains(layer) }) {
                needed[piece.root] = piece.byteCount
            }
        }
        // Announced memory is rounded to whole mebibytes.
        let room = nodes.reduce(0) { $0 + UInt64(min($1.memoryMebibytes, 1 << 30) + 1) << 20 }
        return alone <= room && needed.values.reduce(0, +) > room
    }

    /// Whether the nearest node of the circle has room for the whole model.
    var fitsNearestNode: Bool {
        model.room(at: Array(candidates.prefix(1))).missingByteCount == 0
    }

    /// The nodes to ask next. If free memory does not suffice, all are asked, and other models give
    /// way.
    ///
    /// - Parameter asksAll: Whether to disregard memory, because those asked so far have not loaded
    ///   the layers. Their disks may be full.
    func recruits(asksAll: Bool) -> [NodeID] {
        guard shortage == nil else { return [] }
        var nodes = servers.filter { $0.presence == .idle }
        var recruits: [NodeID] = []
        for candidate in candidates.prefix(NodeSettings.circleAskCount) {
            let isSpare = asksAll && nodes.count < NodeSettings.circleAskCount
            guard isSpare || model.room(at: nodes, besideOthers: true).missingByteCount > 0 else {
                break
            }
            if candidate.presence == .idle { nodes.append(candidate) }
            recruits.append(candidate.id)
        }
        return recruits
    }
}
