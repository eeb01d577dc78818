public import Primitives
public import Wire

/// A leader's side of forming a group.
extension GroupCore {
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

    struct Candidate: Sendable {
        var helper: GroupStatus.Helper
        var address: PeerAddress
        var link: GroupLink?
        /// The leader's port as it was last asked with.
        var knownPort: UInt16 = 0
        var askAt = Instant.origin
        var leaseEnd = Instant.never
        /// The addresses at which a distant node has been tried, and until when they count.
        var tried: (addresses: [PeerAddress], until: Instant) = ([], .origin)

        var isShunned: Bool { [.silent, .late, .faulty].contains(helper.state) }
        var isEngaged: Bool { link != nil || helper.state == .fetching }

        mutating func drop(_ state: HelperState, until end: Instant) {
            (link, helper.state, helper.share, askAt, leaseEnd) = (nil, state, 0, end, .never)
        }
    }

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

    /// Picks another of a distant neighbor's addresses, which may be that of a cable. Each is
    /// picked only once in a while.
    public mutating func addressToTry(of node: NodeID, among others: [PeerAddress], at now: Instant)
        -> PeerAddress?
    {
        guard var candidate = candidates[node], candidate.helper.state == .distant else {
            return nil
        }
        if candidate.tried.until <= now {
            candidate.tried = ([], now + GroupSettings.pathRetryTime)
        }
        let known = candidate.tried.addresses
        guard known.count < Limits.recordAddressCount,
            let address = others.first(where: { !known.contains($0) })
        else { return nil }
        candidate.tried.addresses.append(address)
        candidates[node] = candidate
        return address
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

    mutating func updateLinks() {
        let granted = isSuspended ? [] : candidates.values.compactMap(\.link)
        let current = Array(granted.prefix(Limits.groupHelperCount))
        guard let weights, exchange(&links, with: current) != current else { return }
        work.append(.lead(weights, current))
    }
}
