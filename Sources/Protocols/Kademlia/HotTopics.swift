internal import Identity
internal import Primitives
internal import Wire

/// Spreads the load of a popular topic, as in Coral's sloppy hashing (Freedman and Mazieres 2003).
///
/// A lookup stops as soon as the nodes on its way have supplied enough provider records, and a
/// holder then stores its own at those nodes. The more holders there are, the farther from the
/// topic their records are found, so the load on each node stays about the same.
extension Lookup {
    /// Whether the lookup has reached nodes with records, and now spares the very closest ones.
    var asksFarthestFirst: Bool { mayStopShort && !ads.isEmpty }

    mutating func stopIfWellSupplied() {
        guard mayStopShort, !hasStoppedShort, ads.count >= Limits.findAdCount else { return }
        hasStoppedShort = isTopicCovered
    }

    /// Whether each layer of the topic has a holder among the records. A name's topic has no
    /// layers.
    private var isTopicCovered: Bool {
        let holdings = ads.values.map(\.holding)
        for holding in holdings {
            var whole = holding
            whole.layers = LayerRange(0, holding.layerCount)
            guard let block = Topic.block(of: target, among: whole) else { continue }
            return Set(holdings.flatMap(block.places)).isSuperset(of: block.places(of: whole))
        }
        return true
    }
}
