internal import Identity
package import Primitives
package import Wire

/// The provider records returned by DHT lookups. They reveal holders beyond the reach of gossip.
package struct AdHolders: Sendable {
    struct Holder: Sendable {
        var ad: Ad
        /// When this version of a provider record was first seen. A live holder soon publishes the
        /// next one.
        var seenAt: Instant
        var goodUntil: Instant
        /// Whether a node has denied holding what its provider record lists. The record is kept so
        /// that the next DHT lookup doesn't bring it back.
        var isRefuted = false
    }

    private(set) var holders = OrderedTable<NodeID, [Holder]>()

    package init() {}

    /// Adds an authenticated provider record, replacing an older one for the same node and model.
    package mutating func add(_ ad: Ad, at now: Instant) {
        var known = holders[ad.record.id] ?? []
        let isKnown = known.contains {
            $0.ad.holding.model == ad.holding.model && $0.ad.sequence >= ad.sequence
                && $0.goodUntil > now
        }
        if isKnown { return }
        known.removeAll { $0.ad.holding.model == ad.holding.model || $0.goodUntil <= now }
        let lifetime = Interval.seconds(
            Int(min(ad.lifetimeSeconds, NodeSettings.adHolderSeconds)))
        known.append(Holder(ad: ad, seenAt: now, goodUntil: now + lifetime))
        if holders.count >= Limits.adHolderCount {
            holders.removeAll { $1.allSatisfy { $0.goodUntil <= now } }
        }
        if !holders.contains(ad.record.id), holders.count >= Limits.adHolderCount { return }
        holders[ad.record.id] = Array(known.suffix(Limits.modelsPerNode))
    }

    mutating func remove(_ id: NodeID) { holders[id] = nil }

    /// Ignores a node's provider record for a model until the node publishes a newer one.
    package mutating func refute(_ model: Digest, at id: NodeID) {
        holders.update(id) { known in
            for index in known.indices where known[index].ad.holding.model == model {
                known[index].isRefuted = true
            }
        }
    }

    /// The unexpired provider records for a model, ordered by node ID.
    func ads(for model: Digest, at now: Instant, youngerThan age: Interval = .hours(1)) -> [Ad] {
        holders.values.flatMap { known in
            known.filter {
                $0.ad.holding.model == model && $0.goodUntil > now && now.since($0.seenAt) < age
                    && !$0.isRefuted
            }.map(\.ad)
        }
    }

    /// For each layer of a model, whether another node has recently announced in the DHT that it
    /// holds the layer.
    package func heldLayers(of model: Digest, layerCount: Int, except own: NodeID, at now: Instant)
        -> [Bool]
    {
        var isHeld = Array(repeating: false, count: layerCount)
        for ad in ads(for: model, at: now, youngerThan: NodeSettings.farAdAge)
        where ad.record.id != own && ad.holding.layers.upper <= layerCount {
            for layer in ad.holding.layers.range { isHeld[layer] = true }
        }
        return isHeld
    }
}
