internal import Circle
internal import Placement
internal import Primitives
internal import Wire

/// The layers that a node has loaded for the clients on its own computer. They stay out of its
/// catalog, because running a private model must not announce it or offer its weights.
struct OwnerLayers: Sendable {
    /// One model's layers.
    struct Entry: Sendable {
        let manifest: SignedManifest
        let layers: LayerRange
        let byteCount: UInt64
        var isReady = false
        var usedAt: Instant

        var model: Digest { manifest.manifest.digest }

        var report: OwnerHolding {
            let holding = Holding(
                model: model, layers: layers, layerCount: manifest.manifest.layerCount,
                hasEnds: false)
            return OwnerHolding(holding, isReady ? .ready : .loading)
        }
    }

    var entries = OrderedTable<Digest, Entry>()
    /// The connected clients that have named this node as their computer's.
    var clients: [NodeID] = []
    /// Whether other programs keep the CPUs so busy that a node's low priority would starve them.
    var isStarved = false

    var ready: [Holding] { entries.values.filter(\.isReady).map(\.report.holding) }

    /// The least recently used models whose memory brings the rest within a limit, or nil if the
    /// spare ones don't suffice.
    func victims(toFit limit: UInt64, besides model: Digest?, isSpare: (Entry) -> Bool) -> [Digest]?
    {
        let others = entries.values.filter { $0.model != model }
        var excess = others.reduce(0) { $0 + $1.byteCount }.less(limit)
        var victims: [Digest] = []
        var isTooMuch: Bool {
            excess > 0 || model != nil && others.count - victims.count >= Limits.modelsPerNode
        }
        for entry in others.filter(isSpare).sorted(by: { $0.usedAt < $1.usedAt }) where isTooMuch {
            excess = excess.less(entry.byteCount)
            victims.append(entry.model)
        }
        return isTooMuch ? nil : victims
    }
}
