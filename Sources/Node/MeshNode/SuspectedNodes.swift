internal import Gossip
internal import Identity
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Nodes that were silent when this node asked them, be it for a request of its own or because
/// somebody waits for their layers. It counts them as gone until it hears of them; others are told
/// nothing of it.
struct SuspectedNodes: Sendable {
    private struct Suspicion: Sendable {
        /// Of its record: one that was started anew has a higher one.
        var sequence: UInt64
        var since: Instant
    }

    private var suspicions = OrderedTable<NodeID, Suspicion>()
    /// Nodes that were asked and did not answer yet.
    private var asked = OrderedTable<NodeID, (record: NodeRecord, at: Instant)>()
    /// A model whose layers somebody waits for, and when placement looks at it.
    private var due: (model: Digest, at: Instant)?
    private var restUntil = Instant.origin

    /// Whether nobody is suspected.
    var isEmpty: Bool { suspicions.isEmpty }

    mutating func add(_ record: NodeRecord, at now: Instant) {
        suspicions.removeAll { _, suspicion in suspicion.since + NodeSettings.suspicionTime <= now }
        guard suspicions.count < Limits.suspicionCount else { return }
        suspicions[record.id] = Suspicion(sequence: record.sequence, since: now)
    }

    /// - Parameters:
    ///   - heardAt: when the node is known to have lived, by whatever hearsay.
    ///   - time: how long a suspicion counts.
    func contains(
        _ record: NodeRecord, heardAt: Instant?, for time: Interval, at now: Instant
    ) -> Bool {
        guard let suspicion = suspicions[record.id] else { return false }
        return suspicion.sequence >= record.sequence && suspicion.since >= heardAt ?? .origin
            && suspicion.since + time > now
    }

    /// A node is asked whether it lives.
    mutating func ask(_ record: NodeRecord, at now: Instant) {
        asked.removeAll { _, question in question.at + NodeSettings.suspicionTime <= now }
        guard asked.count < Limits.suspicionCount, !asked.contains(record.id) else { return }
        asked[record.id] = (record, now)
    }

    /// Suspects whoever had time to answer and did not.
    mutating func addSilent(at now: Instant) {
        let silent = asked.values.filter { $0.at + NodeSettings.spareAnswerTime <= now }
        for question in silent {
            asked[question.record.id] = nil
            add(question.record, at: now)
        }
    }

    /// It has spoken; true where it was suspected.
    mutating func clear(_ node: NodeID) -> Bool {
        asked[node] = nil
        return suspicions.remove(node) != nil
    }

    // MARK: calls for layers

    /// Whether a call for layers is heeded now; the next one is not for a while.
    mutating func heed(_ model: Digest, at now: Instant) -> Bool {
        guard restUntil <= now, due == nil else { return false }
        restUntil = now + NodeSettings.wantedLayersRest
        due = (model, now + NodeSettings.suspicionAnswerTime)
        return true
    }

    /// The model that placement is to look at now.
    mutating func takeDue(at now: Instant) -> Digest? {
        guard let due, due.at <= now else { return nil }
        self.due = nil
        return due.model
    }

    var nextDeadline: Instant { due?.at ?? .never }
}

extension Node {
    /// Asks the holders that it believes in, and looks at its own layers once they had time to
    /// answer.
    mutating func layersWanted(_ model: Digest, _ layers: LayerRange, at now: Instant) {
        guard presence == .idle, !isLeaving, catalog[model]?.isServed == true,
            catalog[model]?.loaded?.contains(layers) != true, suspects.heed(model, at: now)
        else { return }
        let holders = gossip.known.values.map(\.signed).filter { signed in
            signed.state.presence == .idle
                && signed.state.holding(of: model)?.layers.overlaps(layers) == true
        }
        for holder in holders.prefix(NodeSettings.wantedLayersHolderCount) {
            suspects.add(holder.record, at: now)
            gossip.askOwnState(of: holder.record.id, into: &outgoing)
        }
    }

    mutating func lookAtWantedLayers(at now: Instant) {
        guard let model = suspects.takeDue(at: now) else { return }
        tellPlacement(at: now)
        placement.urge(model, at: now)
    }

    /// Whether a node was silent when it was asked, and nobody has heard of it since.
    func isSuspected(
        _ record: NodeRecord, for time: Interval = NodeSettings.suspicionTime, at now: Instant
    ) -> Bool {
        suspects.contains(
            record, heardAt: gossip.known[record.id]?.heardAt, for: time, at: now)
    }

    /// A peer has spoken.
    mutating func heard(from peer: NodeID) {
        if suspects.clear(peer) { neighborsChanged = true }
    }
}
