internal import Identity
internal import Primitives
internal import Wire

/// Detects dead links with SWIM's direct and indirect probes (Das 2002, section 3.1) and
/// Lifeguard's local health (Dadgar 2018). Suspicions are never gossiped.
struct FailureDetector: Sendable {
    /// The phase of SWIM failure detection for one gossip neighbor, from idle to suspect.
    private enum Stage {
        case idle
        case waiting(number: UInt32, sentAt: Instant, until: Instant)
        /// A direct liveness probe of a peer timed out. Other neighbors are now probing that peer
        /// for this node, and each sends a nack if it fails too.
        case indirect(number: UInt32, until: Instant, helperCount: Int, unreachedCount: Int)
        case suspect(number: UInt32, until: Instant)

        var until: Instant {
            switch self {
            case .idle: .never
            case .waiting(_, _, let until), .indirect(_, let until, _, _), .suspect(_, let until):
                until
            }
        }
    }

    /// The failure detector's liveness and timing state for one gossip neighbor.
    private struct Link {
        var heardAt: Instant
        var nextProbeAt = Instant.origin
        var stage = Stage.idle
        /// Consecutive rounds of liveness probes in which a neighbor answered only indirect probes.
        var indirectRoundCount = 0
        var roundTrip = RoundTripEstimator()
    }

    /// A pending SWIM indirect probe, which this node sent on behalf of another node.
    private struct Relay {
        let asker: NodeID
        let askerNumber: UInt32
        let target: NodeID
        let until: Instant
    }

    /// The result of checking a neighbor's liveness probe for a timeout: nothing to do, a missed
    /// probe, or a lost neighbor.
    enum Timeout { case none, missed, lost }

    /// The result of a SWIM indirect probe, derived from the reply of the neighbor that sent it on
    /// this node's behalf.
    enum IndirectResult {
        case none
        /// An indirect probe through another node reached a neighbor that this node could not reach
        /// directly. After too many such rounds, the gossip link counts as one-sided and should be
        /// dropped.
        case reached(NodeID, isOneSided: Bool)
    }

    private var links = OrderedTable<NodeID, Link>()
    private var relays = OrderedTable<UInt32, Relay>()
    private var lastNumber: UInt32
    /// How unhealthy this node itself seems to the failure detector (Lifeguard's local health). 0
    /// is healthy; probe timeouts are scaled by `health + 1`.
    private var health = 0

    init(firstNumber: UInt32) { lastNumber = firstNumber }

    // MARK: links

    mutating func watch(_ peer: NodeID, at now: Instant) { links[peer] = Link(heardAt: now) }

    mutating func unwatch(_ peer: NodeID) { links.remove(peer) }

    /// The smoothed round-trip time to a gossip neighbor; nil before the first sample.
    func roundTrip(to peer: NodeID) -> Interval? {
        guard let estimator = links[peer]?.roundTrip, estimator.isMeasured else { return nil }
        return estimator.smoothed
    }

    mutating func measured(_ roundTrip: Interval, to peer: NodeID) {
        links.update(peer) { $0.roundTrip.add(roundTrip) }
    }

    /// Records a message from a peer. Any authenticated message proves that the peer is alive.
    mutating func heard(_ peer: NodeID, at now: Instant, _ context: inout GossipContext) {
        var wasSuspect = false
        links.update(peer) { link in
            link.heardAt = now
            link.indirectRoundCount = 0
            if case .suspect = link.stage { wasSuspect = true }
            if case .waiting = link.stage { return }
            link.stage = .idle
        }
        if wasSuspect { context.counters.refutations += 1 }
    }

    // MARK: this node's probes

    var nextDeadline: Instant {
        var earliest = Instant.never
        for link in links.values {
            earliest = min(earliest, min(link.nextProbeAt, link.stage.until))
        }
        for relay in relays.values { earliest = min(earliest, relay.until) }
        return earliest
    }

    /// The factor by which the failure detector stretches its timeouts when this node itself seems
    /// unhealthy (Lifeguard's local health).
    var patience: Int { health + 1 }

    /// Schedules the next liveness probe of a gossip neighbor no later than `latest`.
    mutating func hurry(_ peer: NodeID, until latest: Instant) {
        links.update(peer) { $0.nextProbeAt = min($0.nextProbeAt, latest) }
    }

    func isProbeDue(to peer: NodeID, at now: Instant) -> Bool {
        links[peer].map { $0.nextProbeAt <= now } ?? false
    }

    /// Starts a liveness probe of a gossip neighbor and returns the probe's number. The two nodes
    /// take turns, `interval` apart, so the next probe is the neighbor's.
    mutating func beginProbe(
        of peer: NodeID, interval: Interval, at now: Instant, _ context: inout GossipContext
    ) -> UInt32 {
        let number = drawNumber()
        let next = now + context.random.jittered(interval * 3 / 2)
        let timeout = timeout(of: peer, context.settings)
        links.update(peer) { link in
            link.nextProbeAt = next
            guard case .idle = link.stage else { return }
            link.stage = .waiting(number: number, sentAt: now, until: now + timeout)
        }
        context.counters.probesSent += 1
        return number
    }

    /// Records a liveness probe from a gossip neighbor. The two nodes take turns, so this schedules
    /// this node's next probe.
    mutating func probed(
        by peer: NodeID, interval: Interval, at now: Instant, _ context: inout GossipContext
    ) {
        let next = now + context.random.jittered(interval)
        links.update(peer) { $0.nextProbeAt = next }
    }

    /// The timeout of a liveness probe: the smoothed round-trip time plus four deviations, clamped,
    /// and scaled by Lifeguard's local health multiplier.
    private func timeout(of peer: NodeID, _ settings: GossipSettings) -> Interval {
        var timeout = settings.probeTimeoutMinimum
        if let roundTrip = links[peer]?.roundTrip, roundTrip.isMeasured {
            timeout = max(timeout, roundTrip.smoothed + roundTrip.variation * 4)
        }
        return min(timeout, settings.probeTimeoutMaximum) * (health + 1)
    }

    /// Escalates SWIM failure detection for a neighbor whose timeout has expired: from a direct
    /// probe to indirect probes to suspicion.
    mutating func checkTimeout(
        of peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) -> Timeout {
        guard let link = links[peer], link.stage.until <= now else { return .none }
        switch link.stage {
        case .idle: break
        case .waiting(_, let sentAt, _) where link.heardAt > sentAt:
            context.counters.probesMissed += 1
            links.update(peer) { $0.stage = .idle }
        case .waiting(let number, _, _):
            context.counters.probesMissed += 1
            let helpers = pickHelpers(beside: peer, &context)
            for helper in helpers {
                context.send(
                    .probeRequest(number: number, target: peer), to: helper, into: &outgoing)
            }
            let until = now + timeout(of: peer, context.settings) * 2
            links.update(peer) {
                $0.stage = .indirect(
                    number: number, until: until, helperCount: helpers.count, unreachedCount: 0)
            }
            return .missed
        case .indirect(let number, _, let helperCount, let unreachedCount):
            // The helpers are silent too, so the fault is probably local.
            if helperCount > 0, unreachedCount == 0 { worsenHealth(context.settings) }
            context.counters.suspicions += 1
            let until = now + context.settings.suspicionTimeout * (health + 1)
            links.update(peer) { $0.stage = .suspect(number: number, until: until) }
        case .suspect:
            context.counters.downs += 1
            return .lost
        }
        return .none
    }

    private func pickHelpers(beside peer: NodeID, _ context: inout GossipContext) -> [NodeID] {
        var candidates = links.keys.filter { $0 != peer }
        var helpers: [NodeID] = []
        while helpers.count < context.settings.indirectProbeCount, !candidates.isEmpty {
            helpers.append(candidates.remove(at: context.random.below(candidates.count)))
        }
        return helpers
    }

    mutating func receiveReply(
        _ number: UInt32, _ outcome: ProbeOutcome, from peer: NodeID, at now: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) -> IndirectResult {
        if outcome == .alive {
            receiveAlive(number, from: peer, at: now, &context, into: &outgoing)
            return .none
        }
        guard let target = indirectTarget(of: number) else {
            context.counters.unsolicited += 1
            return .none
        }
        guard outcome == .reached else {
            links.update(target) { link in
                guard case .indirect(let number, let until, let helpers, let count) = link.stage
                else { return }
                link.stage = .indirect(
                    number: number, until: until, helperCount: helpers, unreachedCount: count + 1)
            }
            return .none
        }
        context.counters.refutations += 1
        var roundCount = 0
        links.update(target) {
            $0.stage = .idle
            $0.indirectRoundCount += 1
            roundCount = $0.indirectRoundCount
        }
        return .reached(target, isOneSided: roundCount >= context.settings.indirectRoundLimit)
    }

    private mutating func receiveAlive(
        _ number: UInt32, from peer: NodeID, at now: Instant, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        if let relay = relays[number], relay.target == peer {
            relays.remove(number)
            let reply = GossipMessage.probeReply(number: relay.askerNumber, .reached)
            context.send(reply, to: relay.asker, into: &outgoing)
            return
        }
        guard let link = links[peer], case .waiting(number, let sentAt, _) = link.stage
        else { return }
        links.update(peer) {
            $0.stage = .idle
            $0.roundTrip.add(now.since(sentAt))
        }
        health = max(0, health - 1)
    }

    private func indirectTarget(of number: UInt32) -> NodeID? {
        for index in links.keys.indices {
            switch links.values[index].stage {
            case .indirect(number, _, _, _), .suspect(number, _): return links.keys[index]
            default: continue
            }
        }
        return nil
    }

    // MARK: probes for others

    /// Sends a SWIM indirect probe to `target` on behalf of a peer that cannot reach it.
    ///
    /// - Parameter isKnown: Whether this node has the target's node record, without which it cannot
    ///   dial.
    mutating func relayProbe(
        of target: NodeID, isKnown: Bool, number: UInt32, for peer: NodeID, until: Instant,
        _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) {
        guard isKnown, relays.count < Limits.gossipMarkCount else {
            context.send(.probeReply(number: number, .unreached), to: peer, into: &outgoing)
            return
        }
        let own = drawNumber()
        relays[own] = Relay(asker: peer, askerNumber: number, target: target, until: until)
        let probe = GossipMessage.probe(
            number: own, isNeighbor: false, sequence: 0, links: [], far: [])
        context.send(probe, to: target, into: &outgoing)
    }

    /// Sends a nack for each SWIM indirect probe that this node ran for a peer and that timed out.
    /// Returns each silent target with the peer that asked.
    mutating func expireRelays(
        at now: Instant, _ context: inout GossipContext, into outgoing: inout MessageQueue
    ) -> [(silent: NodeID, asker: NodeID)] {
        var silent: [(NodeID, NodeID)] = []
        for number in relays.keys {
            guard let relay = relays[number], relay.until <= now else { continue }
            relays.remove(number)
            let reply = GossipMessage.probeReply(number: relay.askerNumber, .unreached)
            context.send(reply, to: relay.asker, into: &outgoing)
            silent.append((relay.target, relay.asker))
        }
        return silent
    }

    /// Asks a gossip neighbor to probe an unresponsive peer, so that the neighbor observes the
    /// failure for itself.
    mutating func tell(
        _ link: NodeID, ofSilence peer: NodeID, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        let request = GossipMessage.probeRequest(number: drawNumber(), target: peer)
        context.send(request, to: link, into: &outgoing)
    }

    // MARK: health

    /// Discards pending liveness probes after this process was stalled, since their timeouts then
    /// say nothing about the peers.
    mutating func restart(at now: Instant, _ settings: GossipSettings) {
        worsenHealth(settings)
        for index in links.keys.indices {
            links.update(at: index) {
                $0.stage = .idle
                $0.heardAt = now
                $0.nextProbeAt = now
            }
        }
    }

    private mutating func worsenHealth(_ settings: GossipSettings) {
        health = min(settings.healthLimit, health + 1)
    }

    private mutating func drawNumber() -> UInt32 {
        lastNumber &+= 1
        return lastNumber
    }
}
