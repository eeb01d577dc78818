internal import Identity
public import Primitives
internal import Wire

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
    /// The weights whose matmuls this node shares, or last shared.
    public internal(set) var weights: GroupWeights?
    public internal(set) var counters = GroupCounters()
    var candidates = OrderedTable<NodeID, Candidate>()
    var links: [GroupLink] = []
    var speedPercent = 0
    var port: UInt16 = 0
    var usedAt = Instant.origin
    var reviewAt = Instant.origin
    var isSuspended = false
    var grants = OrderedTable<NodeID, Grant>()
    public var downloads = HelperDownloads()
    var entropy: EntropyStream
    var work: [GroupWork] = []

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
