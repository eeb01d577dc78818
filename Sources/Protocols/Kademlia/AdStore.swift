internal import Identity
internal import Primitives
internal import Wire

/// The provider records (`Ad`) that this node stores for the DHT, at most one per topic (DHT key)
/// and publishing node.
struct AdStore: Sendable {
    /// The key of a stored provider record: its DHT topic and the node that published it, ordered
    /// so that a topic's records are adjacent.
    private struct Key: Hashable, Comparable, Sendable {
        var topic: NodeID
        var holder: NodeID

        static func < (left: Key, right: Key) -> Bool {
            left.topic != right.topic ? left.topic < right.topic : left.holder < right.holder
        }
    }

    /// A provider record that this node stores for the DHT, with its expiry time and the network
    /// that it came from.
    private struct Stored: Sendable {
        var ad: Ad
        var expiry: Instant
        var isOwn: Bool
        var network: UInt64
    }

    private var stored = OrderedTable<Key, Stored>()
    private var counts = OrderedTable<NodeID, Int>()
    /// A lower bound on the time at which the next stored provider record expires.
    private(set) var nextExpiry = Instant.never

    var count: Int { stored.count }
    var isEmpty: Bool { stored.isEmpty }

    /// Stores a verified provider record until `expiry`.
    ///
    /// - Parameter address: The address of the holder's session; nil for this node's own record.
    mutating func put(
        _ ad: Ad, topic: NodeID, expiry: Instant, from address: PeerAddress?, at now: Instant
    ) -> AdVerdict {
        guard expiry > now else { return .refused }
        let key = Key(topic: topic, holder: ad.record.id)
        let (isOwn, network) = (address == nil, Party(ad.record.id, at: address).network)
        if let known = stored[key], known.expiry > now {
            // Republishing the same record extends its lifetime.
            let isNewer = ad.sequence > known.ad.sequence
            guard isNewer || ad.encoded == known.ad.encoded else { return .refused }
            // This node's own record stays marked as such when a peer sends it back.
            keep(
                Stored(ad: ad, expiry: expiry, isOwn: isOwn || known.isOwn, network: network),
                as: key)
            return .stored
        }
        removeExpired(at: now)
        let ofNetwork = range(of: topic).count { stored.values[$0].network == network }
        guard ofNetwork < Limits.storedAdsPerNetwork else { return .full }
        makeRoom(for: ad, under: topic)
        let ofTopic = range(of: topic).count
        let ofHolder = counts[ad.record.id] ?? 0
        // This node's own records are few and always stored, so that asking the holder finds them.
        guard
            isOwn
                || (stored.count < Limits.storedAdCount && ofTopic < Limits.storedAdsPerTopic
                    && ofHolder < Limits.storedAdsPerHolder)
        else { return .full }
        keep(Stored(ad: ad, expiry: expiry, isOwn: isOwn, network: network), as: key)
        counts[ad.record.id] = ofHolder + 1
        return .stored
    }

    private mutating func keep(_ entry: Stored, as key: Key) {
        stored[key] = entry
        nextExpiry = min(nextExpiry, entry.expiry)
    }

    /// Makes room under a DHT topic that has reached its limit of provider records, by evicting a
    /// record for well-replicated layers in favor of one for rarer layers. Otherwise early records
    /// would hide the rarest layers.
    private mutating func makeRoom(for ad: Ad, under topic: NodeID) {
        let range = range(of: topic)
        guard range.count >= Limits.storedAdsPerTopic,
            let block = Topic.block(of: topic, among: ad.holding)
        else { return }
        var counts = Array(repeating: 0, count: Topic.layersPerBlock)
        let places = range.map { block.places(of: stored.values[$0].ad.holding) }
        for place in places.joined() { counts[place] += 1 }
        func rarest(_ places: Range<Int>) -> Int { places.map { counts[$0] }.min() ?? .max }
        var (victim, most) = (range.lowerBound, 0)
        for (index, places) in zip(range, places)
        where rarest(places) > most && !stored.values[index].isOwn {
            (victim, most) = (index, rarest(places))
        }
        guard rarest(block.places(of: ad.holding)) + 1 < most else { return }
        let holder = stored.keys[victim].holder
        stored.remove(stored.keys[victim])
        release(holder)
    }

    private mutating func release(_ holder: NodeID) {
        let left = (counts[holder] ?? 1) - 1
        counts[holder] = left > 0 ? left : nil
    }

    private func range(of topic: NodeID) -> Range<Int> {
        let first = stored.position(of: Key(topic: topic, holder: NodeID(.zero))).index
        var last = first
        while last < stored.count, stored.keys[last].topic == topic { last += 1 }
        return first..<last
    }

    /// A random sample of up to `count` unexpired provider records stored under a DHT topic.
    func ads(
        of topic: NodeID, count: Int, at now: Instant, random: inout SeededRandom
    ) -> [AgedAd] {
        var living = range(of: topic).map { stored.values[$0] }.filter { $0.expiry > now }
        if living.count > count { living.shuffle(using: &random) }
        return living.prefix(count).map { stored in
            let left = stored.expiry.since(now).milliseconds / 1_000
            return AgedAd(remainingSeconds: UInt32(clamping: left), ad: stored.ad)
        }
    }

    mutating func removeExpired(at now: Instant) {
        var gone: [NodeID] = []
        for index in stored.keys.indices where stored.values[index].expiry <= now {
            gone.append(stored.keys[index].holder)
        }
        stored.removeAll { $1.expiry <= now }
        nextExpiry = stored.values.reduce(.never) { min($0, $1.expiry) }
        for holder in gone { release(holder) }
    }
}

/// Handling of peers' DHT requests to find and store provider records.
extension KademliaCore {
    mutating func serve(
        _ message: FindAds, to id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard isAllowed(id, at: now) else { return }
        let ads = store.ads(
            of: message.topic, count: Limits.findAdCount, at: now, random: &random)
        let records = table.closest(to: message.topic, count: Limits.findRecordCount + 1)
            .filter(\.isToldToOthers).map(\.record).filter { $0.id != id }.prefix(
                Limits.findRecordCount)
        let reply = Ads(request: message.request, ads: ads, records: Array(records))
        outgoing.send(reply.encoded, to: id)
    }

    mutating func serve(
        _ message: PutAd, to id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard isAllowed(id, at: now) else { return }
        var verdict = AdVerdict.refused
        // Only the holder may store its provider records. The session has authenticated the sender.
        let ad = message.ad
        if ad.record.id == id, let address = peers[id]?.address, isAuthentic(ad) {
            verdict = store.put(
                ad, topic: message.topic, expiry: expiry(of: ad, at: now), from: address, at: now)
        } else {
            counters.adsForged += 1
        }
        if verdict == .stored { counters.adsStored += 1 } else { counters.adsRefused += 1 }
        outgoing.send(AdStored(request: message.request, verdict: verdict).encoded, to: id)
    }

    func isAuthentic(_ ad: Ad) -> Bool {
        ad.isAuthentic(suite: suite, puzzleBitCount: puzzleBitCount)
    }

    func expiry(of ad: Ad, at now: Instant) -> Instant {
        now + min(.seconds(Int(ad.lifetimeSeconds)), settings.adLifetimeMaximum)
    }
}
