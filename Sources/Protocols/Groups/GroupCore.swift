internal import Identity
public import Primitives
public import Wire

/// What a node's driver has to do for tensor parallelism.
public enum GroupWork: Hashable, Sendable {
    /// Share the matmuls of these weights over these links from now on, and call `opened` with the
    /// port of the leader's socket.
    case lead(GroupWeights, [GroupLink])
    /// Map these weights unless the link has them already, compute for it, and call `prepared`.
    case help(GroupWeights, GroupLink)
    case stopHelping(link: UInt32)
}

/// Forms tensor-parallel groups. As a leader, a node asks the computers next to it to compute
/// shares of its matmuls. As a helper, it grants links to such leaders.
///
/// A leader has no timers. It reviews its group while it has work, so an idle group is silent.
public struct GroupCore: Sendable {
    /// A node of the circle that a leader could ask.
    public struct Neighbor: Sendable {
        var helper: GroupStatus.Helper
        let address: PeerAddress

        /// - Parameter obstacle: Why asking would be pointless, if it would.
        public init(_ node: NodeID, payee: NodeID, address: PeerAddress, obstacle: HelperState?) {
            helper = GroupStatus.Helper(node: node, payee: payee, state: obstacle ?? .asked)
            self.address = address
        }
    }

    /// A node's decision about a leader's question.
    public enum Consent: Sendable {
        case given(shareLimit: Int, address: PeerAddress)
        case withheld(HelperState)
    }

    private struct Candidate: Sendable {
        var helper: GroupStatus.Helper
        var address: PeerAddress
        var link: GroupLink?
        /// The leader's port as it was last asked with.
        var knownPort: UInt16 = 0
        var askAt = Instant.origin
        var leaseEnd = Instant.never

        var isShunned: Bool { [.silent, .late, .faulty].contains(helper.state) }
        var isEngaged: Bool { link != nil || helper.state == .fetching }

        mutating func drop(_ state: HelperState, until end: Instant) {
            (link, helper.state, helper.share, askAt, leaseEnd) = (nil, state, 0, end, .never)
        }
    }

    private struct Grant: Sendable {
        var weights: GroupWeights
        var link: GroupLink
        var leaseEnd: Instant
    }

    /// The weights whose matmuls this node shares, or last shared.
    public private(set) var weights: GroupWeights?
    public private(set) var counters = GroupCounters()
    private var candidates = OrderedTable<NodeID, Candidate>()
    private var links: [GroupLink] = []
    private var speedPercent = 0
    private var port: UInt16 = 0
    private var usedAt = Instant.origin
    private var reviewAt = Instant.origin
    private var isSuspended = false
    private var grants = OrderedTable<NodeID, Grant>()
    private var entropy: EntropyStream
    private var work: [GroupWork] = []

    /// - Parameter entropy: 32 secret random bytes, which other cores may have been given too.
    public init(entropy: Bytes32) {
        let seed = Digest.of(Array("group keys".utf8) + entropy.bytes, for: .entropy)
        self.entropy = EntropyStream(seed: seed.raw)
    }

    public mutating func nextWork() -> GroupWork? { work.isEmpty ? nil : work.removeFirst() }

    /// Handles a message from a member of the circle. Returns the weights for which it asks for
    /// help, if it does, in which case `answer` must follow.
    public mutating func receive(_ bytes: [UInt8], from peer: NodeID, at now: Instant)
        -> Question?
    {
        switch try? GroupMessage(decoding: bytes) {
        case .ask(let weights, let link, let port):
            return Question(weights: weights, leader: peer, link: link, port: port)
        case .grant(let granted, let number, let key, let port, let shareLimit):
            guard granted == weights else { break }
            candidates.update(peer) { candidate in
                guard !candidate.isShunned else { return }
                var address = candidate.address
                address.port = port
                if candidate.link?.number != number { candidate.helper.state = .ready }
                candidate.link = GroupLink(
                    number: number, key: key, address: address, shareLimit: shareLimit)
                candidate.leaseEnd = now + GroupSettings.leaseTime
                candidate.askAt = now + GroupSettings.renewalTime
            }
        case .decline(let state):
            candidates.update(peer) {
                if !$0.isShunned { $0.drop(state, until: now + GroupSettings.reviewInterval) }
            }
        case nil: counters.malformed += 1
        }
        updateLinks()
        return nil
    }

    /// Ends the links with a peer whose session has closed or been reestablished.
    public mutating func peerLost(_ peer: NodeID) {
        if candidates[peer]?.isShunned == false { candidates.remove(peer) }
        if let grant = grants.remove(peer) { work.append(.stopHelping(link: grant.link.number)) }
        updateLinks()
    }
}

// MARK: as a leader

extension GroupCore {
    public var status: GroupStatus {
        var status = GroupStatus()
        (status.helpers, status.speedPercent) = (candidates.values.map(\.helper), speedPercent)
        return status
    }

    /// The status of the group that runs a model's steps now, if any computer was considered.
    public func status(for model: Digest) -> GroupStatus? {
        weights?.model == model && !isSuspended && !candidates.isEmpty ? status : nil
    }

    /// Notes that this node has work on some weights. Returns whether `review` is due. A group
    /// stays with its model for as long as that has work.
    public mutating func use(_ wanted: GroupWeights, at now: Instant) -> Bool {
        if wanted != weights {
            let isIdle = now.since(usedAt) >= GroupSettings.reviewInterval
            guard weights == nil || weights?.model == wanted.model || isIdle else { return false }
            disband()
            (weights, speedPercent, reviewAt) = (wanted, 0, now)
        }
        usedAt = now
        return reviewAt <= now
    }

    /// Asks the neighbors that could help, and renews the links with those that do.
    ///
    /// - Parameters:
    ///   - neighbors: The nearest first.
    ///   - expectsMore: Whether sessions with other neighbors are being opened.
    public mutating func review(
        _ neighbors: [Neighbor], expectsMore: Bool = false, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        reviewAt = now + GroupSettings.reviewInterval / (expectsMore ? 20 : 1)
        candidates.removeAll { node, candidate in
            candidate.isShunned
                ? candidate.askAt <= now
                : candidate.leaseEnd <= now || !neighbors.contains { $0.helper.node == node }
        }
        var room = Limits.groupHelperCount - candidates.values.count(where: \.isEngaged)
        // Those that have declined are asked again only if there is room beside the untried.
        func isUntried(_ neighbor: Neighbor) -> Bool { !candidates.contains(neighbor.helper.node) }
        for neighbor in neighbors.filter(isUntried) + neighbors.filter({ !isUntried($0) }) {
            let node = neighbor.helper.node
            var candidate =
                candidates[node] ?? Candidate(helper: neighbor.helper, address: neighbor.address)
            guard candidates.contains(node) || candidates.count < GroupStatus.helperCountMaximum,
                !candidate.isShunned
            else { continue }
            candidate.address = neighbor.address
            if neighbor.helper.state != .asked {
                candidate.drop(neighbor.helper.state, until: now)
            } else if candidate.isEngaged || room > 0 {
                if !candidate.isEngaged { room -= 1 }
                if candidate.askAt <= now { ask(&candidate, at: now, into: &outgoing) }
            } else if !candidates.contains(node) {
                continue
            }
            candidates[node] = candidate
        }
        updateLinks()
    }

    private func ask(_ candidate: inout Candidate, at now: Instant, into queue: inout MessageQueue)
    {
        guard let weights else { return }
        (candidate.askAt, candidate.knownPort) = (now + GroupSettings.reviewInterval, port)
        let message = GroupMessage.ask(weights, link: candidate.link?.number ?? 0, port: port)
        queue.send(message.encoded, to: candidate.helper.node)
    }

    /// Tells the helpers the port of the leader's socket, so that they open their firewalls.
    public mutating func opened(port: UInt16, at now: Instant, into outgoing: inout MessageQueue) {
        self.port = port
        for var candidate in candidates.values
        where candidate.link != nil && candidate.knownPort != port {
            ask(&candidate, at: now, into: &outgoing)
            candidates[candidate.helper.node] = candidate
        }
    }

    /// Ends the group until the next `use`.
    public mutating func disband() {
        candidates.removeAll { !$1.isShunned }
        updateLinks()
        weights = nil
    }

    /// Stops sharing matmuls, or starts again, without ending the group.
    public mutating func setSuspended(_ isSuspended: Bool) {
        self.isSuspended = isSuspended
        updateLinks()
    }

    /// Takes the measurements of recent exchanges. Returns the helpers that gave wrong results.
    public mutating func take(_ report: ExchangeReport, at now: Instant) -> [NodeID] {
        counters.add(report)
        speedPercent = report.speedPercent
        var faulty: [NodeID] = []
        for var candidate in candidates.values {
            guard let own = report.helpers.first(where: { $0.link == candidate.link?.number })
            else { continue }
            (candidate.helper.state, candidate.helper.share) = (own.state, own.share)
            if own.state == .faulty { faulty.append(candidate.helper.node) }
            if candidate.isShunned {
                let time = own.state == .faulty ? GroupSettings.banTime : GroupSettings.retryTime
                candidate.drop(own.state, until: now + time)
            }
            candidates[candidate.helper.node] = candidate
        }
        updateLinks()
        return faulty
    }

    private mutating func updateLinks() {
        let granted = isSuspended ? [] : candidates.values.compactMap(\.link)
        let current = Array(granted.prefix(Limits.groupHelperCount))
        guard let weights, exchange(&links, with: current) != current else { return }
        work.append(.lead(weights, current))
    }
}

// MARK: as a helper

extension GroupCore {
    /// A leader's request for help.
    public struct Question: Sendable {
        public let weights: GroupWeights
        let leader: NodeID
        let link: UInt32
        let port: UInt16
    }

    /// The leaders that this node helps, and the weights and largest share of each.
    public var helped: [(leader: NodeID, weights: GroupWeights, shareLimit: Int)] {
        zip(grants.keys, grants.values).map { ($0, $1.weights, $1.link.shareLimit) }
    }

    public var nextDeadline: Instant { grants.values.reduce(.never) { min($0, $1.leaseEnd) } }

    public mutating func fire(at now: Instant) {
        for grant in grants.values where grant.leaseEnd <= now {
            work.append(.stopHelping(link: grant.link.number))
        }
        grants.removeAll { $1.leaseEnd <= now }
    }

    public mutating func answer(
        _ question: Question, with consent: Consent, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let leader = question.leader
        guard case .given(let shareLimit, var address) = consent else {
            if case .withheld(let state) = consent { decline(leader, state, into: &outgoing) }
            return
        }
        // A key is never given out twice, because a leader that restarts reuses its nonces.
        if let old = grants[leader],
            old.link.number != question.link || old.weights != question.weights
        {
            grants.remove(leader)
            work.append(.stopHelping(link: old.link.number))
        }
        guard grants.contains(leader) || grants.count < Limits.groupLeaderCount else {
            return decline(leader, .busy, into: &outgoing)
        }
        address.port = question.port
        let link = GroupLink(
            number: grants[leader]?.link.number ?? max(1, entropy.nextUInt32()),
            key: grants[leader]?.link.key ?? entropy.next32(), address: address,
            shareLimit: shareLimit)
        grants[leader] = Grant(
            weights: question.weights, link: link, leaseEnd: now + GroupSettings.leaseTime)
        work.append(.help(question.weights, link))
    }

    /// Grants a link whose weights the driver has mapped, or declines if `port` is nil.
    public mutating func prepared(
        link number: UInt32, port: UInt16?, into queue: inout MessageQueue
    ) {
        guard let index = grants.values.firstIndex(where: { $0.link.number == number }) else {
            return
        }
        let (leader, grant) = (grants.keys[index], grants.values[index])
        guard let port else { return decline(leader, .lacksWeights, into: &queue) }
        let message = GroupMessage.grant(
            grant.weights, link: number, key: grant.link.key, port: port,
            shareLimit: grant.link.shareLimit)
        queue.send(message.encoded, to: leader)
    }

    /// Tells a leader that this node does not help it, or no longer does.
    public mutating func decline(
        _ leader: NodeID, _ state: HelperState, into outgoing: inout MessageQueue
    ) {
        if let grant = grants.remove(leader) { work.append(.stopHelping(link: grant.link.number)) }
        outgoing.send(GroupMessage.decline(state).encoded, to: leader)
    }
}
