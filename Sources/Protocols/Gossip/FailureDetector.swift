internal import Identity
internal import Primitives
internal import Wire

/// Watches the links of a node: SWIM's probes, straight and through others (Das 2002, section 3.1),
/// with Lifeguard's local health (Dadgar 2018). A suspicion stays private: it is told to nobody.
struct FailureDetector: Sendable {
    /// How far the probing of one link has come.
    private enum Stage {
        case idle
        case waiting(number: UInt32, sentAt: Instant, until: Instant)
        /// The peer did not answer: others probe it, and say so where they get no answer either.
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

    private struct Link {
        var heardAt: Instant
        var nextProbeAt = Instant.origin
        var stage = Stage.idle
        /// Rounds in a row in which only others reached the peer.
        var indirectRoundCount = 0
        var roundTrip = RoundTripEstimator()
    }

    /// A probe made because another node asked.
    private struct Relay {
        let asker: NodeID
        let askerNumber: UInt32
        let target: NodeID
        let until: Instant
    }

    /// What became of a link whose stage ran out of time.
    enum Timeout { case none, missed, lost }

    /// What a reply says of a peer that others probed for this node.
    enum IndirectResult {
        case none
        /// Others reach the peer and this node does not. After too many such rounds the link is
        /// one-sided, and should end.
        case reached(NodeID, isOneSided: Bool)
    }

    private var links = OrderedTable<NodeID, Link>()
    private var relays = OrderedTable<UInt32, Relay>()
    private var lastNumber: UInt32
    /// Lifeguard's local health: 0 is well; timeouts are multiplied by one more than this.
    private var health = 0

    init(firstNumber: UInt32) { lastNumber = firstNumber }

    // MARK: links

    mutating func watch(_ peer: NodeID, at now: Instant) { links[peer] = Link(heardAt: now) }

    mutating func unwatch(_ peer: NodeID) { links.remove(peer) }

    /// The smoothed round trip of a link; nil where none was measured.
    func roundTrip(to peer: NodeID) -> Interval? {
        guard let estimator = links[peer]?.roundTrip, estimator.isMeasured else { return nil }
        return estimator.smoothed
    }

    mutating func measured(_ roundTrip: Interval, to peer: NodeID) {
        links.update(peer) { $0.roundTrip.add(roundTrip) }
    }

    /// Whatever an authenticated peer says, it lives.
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

    // MARK: probes of this node

    var nextDeadline: Instant {
        var earliest = Instant.never
        for link in links.values {
            earliest = min(earliest, min(link.nextProbeAt, link.stage.until))
        }
        for relay in relays.values { earliest = min(earliest, relay.until) }
        return earliest
    }

    /// How much longer than usual this node waits before it believes that somebody is gone.
    var patience: Int { health + 1 }

    /// The link's next probe comes no later than this.
    mutating func hurry(_ peer: NodeID, until latest: Instant) {
        links.update(peer) { $0.nextProbeAt = min($0.nextProbeAt, latest) }
    }

    func isProbeDue(to peer: NodeID, at now: Instant) -> Bool {
        links[peer].map { $0.nextProbeAt <= now } ?? false
    }

    /// Starts a probe of a link and returns its number. Both ends probe in turn, each after
    /// `interval`: the next turn is the other end's.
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

    /// The other end of a link probed this node: the next turn is this node's.
    mutating func probed(
        by peer: NodeID, interval: Interval, at now: Instant, _ context: inout GossipContext
    ) {
        let next = now + context.random.jittered(interval)
        links.update(peer) { $0.nextProbeAt = next }
    }

    /// Smoothed round trip and four variations, within bounds, longer while this node is unwell.
    private func timeout(of peer: NodeID, _ settings: GossipSettings) -> Interval {
        var timeout = settings.probeTimeoutMinimum
        if let roundTrip = links[peer]?.roundTrip, roundTrip.isMeasured {
            timeout = max(timeout, roundTrip.smoothed + roundTrip.variation * 4)
        }
        return min(timeout, settings.probeTimeoutMaximum) * (health + 1)
    }

    /// Takes a link whose stage ran out of time to the next one: direct probe, probes by others,
    /// suspicion.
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
            // The helpers are silent too: the fault is probably here.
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

    /// Probes a node for a peer that can't reach it itself.
    ///
    /// - Parameter isKnown: whether this node has the target's record: else it can't be reached.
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

    /// Tells those who asked for a probe that nobody answered it. Returns who was silent, and who
    /// had asked.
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

    /// Asks a link to probe a peer that did not answer here, so that it hears of the silence too.
    mutating func tell(
        _ link: NodeID, ofSilence peer: NodeID, _ context: inout GossipContext,
        into outgoing: inout MessageQueue
    ) {
        let request = GossipMessage.probeRequest(number: drawNumber(), target: peer)
        context.send(request, to: link, into: &outgoing)
    }

    // MARK: health

    /// This node did not run for a while: probes under way say nothing.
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
