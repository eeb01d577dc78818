internal import Identity
public import Primitives
public import Wire

/// An ad on its way to the nodes nearest to its topic.
struct Publication: Sendable {
    var topic: NodeID
    var awaitedCount: Int
    var storedCount: Int
}

/// The nodes that store this node's ads: an ad that is published again goes straight to them,
/// without a lookup.
struct ReplicaCache: Sendable {
    private struct Replicas: Sendable {
        var nodes: [NodeRecord]
        var foundAt: Instant
    }

    private var topics = OrderedTable<NodeID, Replicas>()

    /// The nodes that a lookup found after `moment`; nil where it must be made again.
    func nodes(of topic: NodeID, foundAfter moment: Instant) -> [NodeRecord]? {
        guard let known = topics[topic], known.foundAt > moment, !known.nodes.isEmpty else {
            return nil
        }
        return known.nodes
    }

    /// Remembers what a lookup found; at the limit the oldest entry makes room.
    mutating func remember(_ nodes: [NodeRecord], of topic: NodeID, at now: Instant) {
        if topics.count >= Limits.replicaTopicCount, !topics.contains(topic) {
            var oldest = 0
            for index in topics.keys.indices
            where topics.values[index].foundAt < topics.values[oldest].foundAt { oldest = index }
            topics.remove(topics.keys[oldest])
        }
        topics[topic] = Replicas(nodes: nodes, foundAt: now)
    }

    /// One of them did not answer: others may be nearer now.
    mutating func forget(_ topic: NodeID) { topics[topic] = nil }
}

/// Sends this node's own ads to the nodes nearest to their topics.
extension KademliaCore {
    /// Brings this node's ad to the 16 nodes nearest to each topic that answer; one `published`
    /// event for each topic. A later ad replaces one that still waits under the same topic.
    public mutating func publish(
        _ ad: Ad, topics: [NodeID], at now: Instant, into outgoing: inout MessageQueue
    ) {
        precondition(ad.record.id == own.id)
        for topic in topics {
            let isRoom = waitingAds.count < Limits.waitingPublicationCount
            guard isRoom || waitingAds.contains(topic) else {
                emit(.published(topic: topic, holderCount: 0))
                continue
            }
            waitingAds[topic] = ad
            _ = store.put(
                ad, topic: topic, expiry: expiry(of: ad, at: now), from: nil, at: now)
        }
        publishWaiting(at: now, into: &outgoing)
    }

    /// Starts publications while fewer than the limit are under way.
    mutating func publishWaiting(at now: Instant, into outgoing: inout MessageQueue) {
        while publications.count < Limits.publicationCount, let topic = waitingAds.keys.first,
            let ad = waitingAds.remove(topic)
        {
            // The lookup that `startLookup` makes next has this number; it may end at once.
            let publication = LookupID(number: nextLookup)
            publications[publication] = Publication(
                topic: topic, awaitedCount: 0, storedCount: 0)
            let recently = now - settings.replicaMemory
            if let known = replicas.nodes(of: topic, foundAfter: recently) {
                nextLookup += 1
                sendAd(
                    ad, topic: topic, to: known, publication: publication, at: now, into: &outgoing)
            } else {
                _ = startLookup(topic, .publish(ad), urgent: false, at: now, into: &outgoing)
            }
        }
    }

    /// Sends an ad to the nodes that a lookup found, and remembers them.
    mutating func put(
        _ ad: Ad, topic: NodeID, to nodes: [NodeRecord], publication: LookupID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let nodes = keepers(among: nodes)
        replicas.remember(nodes, of: topic, at: now)
        sendAd(ad, topic: topic, to: nodes, publication: publication, at: now, into: &outgoing)
    }

    /// Each ad for a node behind a router costs a channel, so a few of these are enough. They are
    /// drawn, since the nearest could be anybody's choice.
    private mutating func keepers(among nodes: [NodeRecord]) -> [NodeRecord] {
        var (keepers, hidden) = (nodes.filter { !$0.isHidden }, nodes.filter(\.isHidden))
        for _ in 0..<min(hidden.count, settings.hiddenKeeperCount) {
            keepers.append(hidden.remove(at: random.below(hidden.count)))
        }
        return keepers
    }

    private mutating func sendAd(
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

    /// One of a publication's requests ended, or there was none to send.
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
