internal import Identity
public import Primitives
public import Wire

/// A helper's side of forming a group.
extension GroupCore {
    /// A node's decision about a leader's question.
    public enum Consent: Sendable {
        case given(shareLimit: Int, address: PeerAddress)
        case withheld(HelperState)
    }

    struct Grant: Sendable {
        var weights: GroupWeights
        var link: GroupLink
        var leaseEnd: Instant
    }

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

    public var nextDeadline: Instant {
        grants.values.reduce(downloads.nextDeadline) { min($0, $1.leaseEnd) }
    }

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
