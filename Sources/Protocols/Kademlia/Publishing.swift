internal import Identity
public import Primitives
public import Wire

/// The progress of storing a provider record at the DHT nodes closest to its topic (key).
struct Publication: Sendable {
    var topic: NodeID
    var awaitedCount: Int
    var storedCount: Int
}

/// The nodes that store this node's provider records, cached so that republishing needs no lookup.
struct ReplicaCache: Sendable {
    /// The DHT nodes chosen to store this node's provider record for one topic, and when the lookup
    /// found them.
    private struct Replicas: Sendable {
        var nodes: [NodeRecord]
        var foundAt: Instant
    }

    private var topics = OrderedTable<NodeID, Replicas>()

    /// The cached DHT nodes that store this node's provider record for a topic, if they were found
    /// after `moment`; nil if a new lookup is needed.
    func nodes(of topic: NodeID, foundAfter moment: Instant) -> [NodeRecord]? {
        guard let known = topics[topic], known.foundAt > moment, !known.nodes.isEmpty else {
            return nil
        }
        return known.nodes
    }

    /// Caches the nodes that a DHT lookup found for storing a topic's provider record, evicting the
    /// oldest topic if the cache is full.
    mutating func remember(_ nodes: [NodeRecord], of topic: NodeID, at now: Instant) {
        if topics.count >= Limits.replicaTopicCount, !topics.contains(topic) {
            var oldest = 0
            for index in topics.keys.indices
            where topics.values[index].foundAt < topics.values[oldest].foundAt { oldest = index }
            topics.remove(topics.keys[oldest])
        }
        topics[topic] = Replicas(nodes: nodes, foundAt: now)
    }

    /// Forgets which DHT nodes store a topic's provider record after one of them failed to answer,
    /// since others may be closer to the topic now.
    mutating func forget(_ topic: NodeID) { topics[topic] = nil }
}

/// Publishing of this node's provider records in the DHT, which tell others what layers it holds.
extension KademliaCore {
    /// Stores this node's provider record at the 16 closest responsive nodes of each topic, and
    /// emits one `published` event per topic. A newer record replaces one that is still queued for
    /// the same topic.
    ///
    /// - Parameter isOptional: Whether the record may stay at the nodes on the way, if they know
    ///   enough other holders.
    public mutating func publish(
        _ ad: Ad, topics: [NodeID], isOptional: Bool = false, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        precondition(ad.record.id == own.id)
        for topic in topics {
            let isRoom = waitingAds.count < Limits.waitingPublicationCount
            guard isRoom || waitingAds.contains(topic) else {
                emit(.published(topic: topic, holderCount: 0))
                continue
            }
            waitingAds[topic] = (ad, isOptional)
            _ = store.put(
                ad, topic: topic, expiry: expiry(of: ad, at: now), from: nil, at: now)
        }
        publishWaiting(at: now, into: &outgoing)
    }

    /// Starts publishing queued provider records in the DHT, up to the concurrency limit.
    mutating func publishWaiting(at now: Instant, into outgoing: inout MessageQueue) {
        while publications.count < Limits.publicationCount, let topic = waitingAds.keys.first,
            let (ad, isOptional) = waitingAds.remove(topic)
        {
            // `startLookup` assigns this ID next, and its lookup may finish immediately.
            let publication = LookupID(number: nextLookup)
            publications[publication] = Publication(
                topic: topic, awaitedCount: 0, storedCount: 0)
            let recently = now - settings.replicaMemory
            if let known = replicas.nodes(of: topic, foundAfter: recently) {
                nextLookup += 1
                sendAd(
                    ad, topic: topic, to: known, publication: publication, at: now, into: &outgoing)
            } else {
                _ = startLookup(
                    topic, .publish(ad), urgent: false, mayStopShort: isOptional, at: now,
                    into: &outgoing)
            }
        }
    }

    /// Sends a provider record to the nodes that a DHT lookup found for its topic, and remembers
    /// those nodes for republishing.
    mutating func put(
        _ ad: Ad, topic: NodeID, to nodes: [NodeRecord], publication: LookupID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let nodes = keepers(among: nodes)
        replicas.remember(nodes, of: topic, at: now)
        sendAd(ad, topic: topic, to: nodes, publication: publication, at: now, into: &outgoing)
    }

    /// Chooses which of a DHT lookup's nodes store a provider record. Each node behind NAT costs a
    /// relay circuit, so only a few of them are used. They are picked at random, since an attacker
    /// could be closest to the topic.
    private mutating func keepers(among nodes: [NodeRecord]) -> [NodeRecord] {
        var (keepers, hidden) = (nodes.filter { !$0.isHidden }, nodes.filter(\.isHidden))
        for _ in 0..<min(hidden.count, settings.hiddenKeeperCount) {
            keepers.append(hidden.remove(at: random.below(hidden.count)))
        }
        return keepers
    }

    mutating func sendAd(
        _ ad: Ad, topic: NodeID, to nodes: [NodeRecord], publication: LookupID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        for node in nodes {
            let number = beginRequest(node.id, .put(publication), at: now)
            outgoing.send(PutAd(request: number, topic: topic, ad: ad).encoded, to: node.id)
        }
        publications.update(publication) { $0.awaitedCount = nodes.count }
        if nodes.isEmpty { countPut(publication, stored: false, at: now, into: &outgoing) }
    }

    mutating func handle(
        _ message: AdStored, from id: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let request = finishRequest(message.request, from: id, at: now) { purpose in
            if case .put = purpose { true } else { false }
        }
        guard let request, case .put(let publication) = request.purpose else { return }
        countPut(
            publication, stored: message.verdict == .stored, at: now, into: &outgoing)
    }

    /// Counts a finished request to store a provider record at a DHT node, or that there were none
    /// to send. After the last one, reports how many nodes stored the record.
    mutating func countPut(
        _ id: LookupID, stored: Bool, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard var publication = publications[id] else { return }
        publication.awaitedCount -= 1
        publication.storedCount += stored ? 1 : 0
        publications[id] = publication
        guard publication.awaitedCount <= 0 else { return }
        publications.remove(id)
        emit(.published(topic: publication.topic, holderCount: publication.storedCount))
    }
}
