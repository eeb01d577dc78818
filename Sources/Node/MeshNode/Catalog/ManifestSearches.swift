internal import Kademlia
public import Pieces
internal import Primitives
public import Wire

/// A node's searches of the mesh for model manifests, by name or digest. Each search is retried
/// until it succeeds or is canceled.
struct ManifestSearches: Sendable {
    /// One attempt to find a model's manifest in the mesh. It is valid until a manifest search is
    /// added or removed.
    struct Attempt {
        let query: ManifestQuery
        fileprivate let index: Int
    }

    private struct Search: Sendable {
        var query: ManifestQuery
        /// Whether the node will serve layers of a model once its manifest is found.
        var isServed: Bool
        var nextTry: Instant
        /// Whether every peer asked in the current attempt to find a model's manifest lacks it.
        var isDenied = false
        /// Until when the first peers that were asked may reply before the DHT is queried.
        var peersUntil: Instant?
        var hasUsedDHT = false
        /// The DHT lookup that a manifest search is waiting for.
        var lookup: LookupID?
        /// The model that a manifest search has settled on, while its manifest is being stored.
        var found: Digest?

        var target: ManifestQuery { found.map(ManifestQuery.digest) ?? query }
    }

    private var searches: [Search] = []

    var nextDeadline: Instant { searches.reduce(.never) { min($0, $1.nextTry) } }

    /// The number of models that the node is to serve, but has not found yet.
    var servedCount: Int { searches.count(where: \.isServed) }

    func awaits(_ manifest: ModelManifest) -> Bool {
        searches.contains { $0.target.matches(manifest) }
    }

    /// Settles every search that matches a manifest on that model, and returns whether there was
    /// one. Those searches then ignore other models of the same name, so only one is stored.
    mutating func accept(_ manifest: ModelManifest) -> Bool {
        let matching = searches.indices.filter { searches[$0].target.matches(manifest) }
        for index in matching { searches[index].found = manifest.digest }
        return !matching.isEmpty
    }

    mutating func begin(_ query: ManifestQuery, isServed: Bool, at now: Instant) {
        guard searches.count < Limits.modelsPerNode else { return }
        let found = searches.first { $0.query == query }?.found
        searches.append(Search(query: query, isServed: isServed, nextTry: now, found: found))
    }

    mutating func cancel(_ query: ManifestQuery) { searches.removeAll { $0.query == query } }

    /// Ends the searches for a model manifest that has been found, and returns whether the node is
    /// to serve that model.
    mutating func finish(with manifest: ModelManifest) -> Bool {
        let first = searches.first { $0.target.matches(manifest) }
        searches.removeAll { $0.target.matches(manifest) }
        return first?.isServed ?? false
    }

    /// Makes every search for a model manifest retry at once.
    mutating func retryAll(at now: Instant) {
        for index in searches.indices { searches[index].nextTry = now }
    }

    /// Returns the manifest searches that are due for another attempt, and schedules their next
    /// ones.
    mutating func takeDue(at now: Instant) -> [Attempt] {
        var attempts: [Attempt] = []
        for index in searches.indices where searches[index].nextTry <= now {
            searches[index].nextTry = now + NodeSettings.manifestSearchInterval
            attempts.append(Attempt(query: searches[index].target, index: index))
        }
        return attempts
    }

    /// Whether an attempt should query the DHT too. Neighbors go first: they know every popular
    /// model, whose topic would otherwise get a lookup from each newcomer.
    mutating func needsDHT(_ attempt: Attempt, hasAskedPeers: Bool, at now: Instant) -> Bool {
        searches[attempt.index].isDenied = false
        guard hasAskedPeers else { return true }
        let until = searches[attempt.index].peersUntil ?? now + NodeSettings.manifestSearchInterval
        searches[attempt.index].peersUntil = until
        return until <= now
    }

    /// Records the DHT lookup of an attempt.
    mutating func sent(_ attempt: Attempt, lookup: LookupID) {
        (searches[attempt.index].hasUsedDHT, searches[attempt.index].lookup) = (true, lookup)
    }

    /// Records that none of the peers asked for a model's manifest has it.
    mutating func denied(_ query: ManifestQuery, at now: Instant) {
        for index in searches.indices where searches[index].query == query {
            if searches[index].peersUntil ?? now > now {
                (searches[index].peersUntil, searches[index].nextTry) = (now, now)
            } else {
                searches[index].isDenied = searches[index].hasUsedDHT
            }
        }
    }

    mutating func lookupEnded(_ lookup: LookupID, hasFoundHolders: Bool) {
        for index in searches.indices where searches[index].lookup == lookup {
            searches[index].lookup = nil
            // The next attempt asks those holders.
            if hasFoundHolders { searches[index].isDenied = false }
        }
    }

    /// Returns the model names and digests for which neither peers nor the DHT had a manifest, once
    /// per search attempt.
    mutating func takeMissing() -> [ManifestQuery] {
        var missing: [ManifestQuery] = []
        for index in searches.indices
        where searches[index].isDenied && searches[index].lookup == nil {
            searches[index].isDenied = false
            missing.append(searches[index].query)
        }
        return missing
    }
}

extension ManifestQuery {
    /// Parses a reference to a model: 64 hexadecimal digits are its digest, and anything else is
    /// its name.
    public init(_ text: String) {
        if let raw = Bytes32(hexadecimal: text) {
            self = .digest(Digest(raw))
        } else {
            self = .name(text)
        }
    }

    /// Where the DHT lists holders of the model.
    var topic: NodeID {
        switch self {
        case .digest(let digest): Topic.layers(of: digest, block: 0)
        case .name(let name): Topic.name(name)
        }
    }

    public func matches(_ manifest: ModelManifest) -> Bool {
        switch self {
        case .digest(let digest): manifest.digest == digest
        case .name(let name): manifest.name == name
        }
    }
}
