public import Identity
public import Primitives
public import Wire

/// Something that a node has to act on after a message about its fleet's policy or its status.
public enum PolicyEvent: Hashable, Sendable {
    /// A policy that the fleet's key signed has replaced an older one, or is the first.
    case adopted(SignedPolicy)
    /// An earlier policy has supplied payment terms that the newest one lacks.
    case historyGrew
    case statusAsked(by: NodeID)
    case statusArrived(MemberStatus, from: NodeID)
}

/// Spreads a fleet's signed policy. Peers tell each other which version they have, at the start of
/// a session and whenever it changes, and download a newer one from one peer at a time.
public struct PolicyCore: MessageCore, Sendable {
    /// What a node knows about the policy of a connected fleet member.
    private struct Peer: Sendable {
        /// The version of the fleet's policy that a peer claims to have, or nil until it says.
        var version: PolicyVersion?
        var isToldVersion = false
        var hasEarlierPolicies = false
        /// How often a peer has been asked for the policy that it claims, and when that last was.
        var askCount = 0
        var askedAt = Instant.origin
    }

    public private(set) var history = PolicyHistory()
    public private(set) var counters = PolicyCounters()
    /// The fleet's revoked IDs, which may include administrators. Their policies are refused.
    public var revokedIDs: Set<NodeID> = []
    /// The highest policy that was refused only because its signer is revoked. It is neither
    /// followed nor passed on, but an operator can review it.
    public private(set) var refused: SignedPolicy?
    private var version = PolicyVersion(of: nil)
    private let fleet: Fleet?
    private let suite: CryptoSuite
    private var peers = OrderedTable<NodeID, Peer>()
    /// The peer from which a newer policy is being downloaded, and when that attempt times out.
    private var download: (peer: NodeID, until: Instant)?
    private var nextAnnouncement = Instant.never
    private var events: [PolicyEvent] = []

    /// Creates the policy protocol of a node or client. Outside a fleet, it ignores all messages.
    public init(fleet: Fleet?, suite: CryptoSuite) { (self.fleet, self.suite) = (fleet, suite) }

    public var policy: SignedPolicy? { history.newest }

    public mutating func nextEvent() -> PolicyEvent? { events.isEmpty ? nil : events.removeFirst() }

    public var nextDeadline: Instant { min(nextAnnouncement, download?.until ?? .never) }

    /// Whether a connected peer has a newer policy to download, or has yet to name its version.
    public var isCatchingUp: Bool {
        download != nil || peers.values.contains { $0.version == nil }
    }

    /// Whether a connected peer claims a newer policy than this node's.
    public var isBehind: Bool { peers.values.contains { $0.version ?? version > version } }

    /// The number of connected peers that have confirmed having the same policy as this node.
    public var agreeingPeerCount: Int { peers.values.count { $0.version == version } }

    /// Starts exchanging policy versions with a newly connected peer that supports policies.
    public mutating func peerEstablished(_ peer: NodeID, into outgoing: inout MessageQueue) {
        guard fleet != nil, peers.contains(peer) || peers.count < Limits.sessionCount else {
            return
        }
        peers[peer] = Peer(isToldVersion: true)
        outgoing.send(PolicyMessage.version(version).encoded, to: peer)
    }

    public mutating func peerClosed(
        _ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        peers.remove(peer)
        guard download?.peer == peer else { return }
        download = nil
        askForNewer(at: now, into: &outgoing)
    }

    /// Takes a policy that the fleet's key signed, if it is newer than this node's or has payment
    /// terms that are missing here, and starts telling the peers. The policy may come from a peer,
    /// from disk or from the key's holder.
    public mutating func offer(_ offered: SignedPolicy, at now: Instant) {
        let newer = PolicyVersion(of: offered)
        var grown = history
        guard let fleet, grown.add(offered, revoked: revokedIDs) else { return }
        guard offered.isOf(fleet, suite: suite) else { return counters.forged += 1 }
        guard !offered.isSigned(byOneOf: revokedIDs) else {
            if newer > PolicyVersion(of: refused) { refused = offered }
            return counters.forged += 1
        }
        history = grown
        events.append(newer > version ? .adopted(offered) : .historyGrew)
        if newer > version { counters.adopted += 1 }
        version = max(version, newer)
        for index in peers.keys.indices {
            peers.update(at: index) { ($0.isToldVersion, $0.hasEarlierPolicies) = (false, false) }
        }
        nextAnnouncement = now
    }

    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard peers.contains(peer) else { return }
        guard let message = try? PolicyMessage(decoding: bytes) else {
            counters.malformed += 1
            return
        }
        switch message {
        case .version(let claimed):
            // Messages can be reordered, and a version never decreases within a session.
            guard peers[peer]?.version.map({ $0 < claimed }) ?? true else { return }
            peers.update(peer) { ($0.version, $0.askCount) = (claimed, 0) }
            sendEarlierPolicies(to: peer, into: &outgoing)
        case .askPolicy:
            if let policy { outgoing.send(PolicyMessage.policy(policy).encoded, to: peer) }
        case .policy(let offered):
            offer(offered, at: now)
            if download?.peer == peer { download = nil }
        case .askStatus: events.append(.statusAsked(by: peer))
        case .status(let status): events.append(.statusArrived(status, from: peer))
        }
        askForNewer(at: now, into: &outgoing)
    }

    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        if nextAnnouncement <= now { announce(at: now, into: &outgoing) }
        if let until = download?.until, until <= now {
            download = nil
            askForNewer(at: now, into: &outgoing)
        }
    }

    /// Tells the next few peers which version of the fleet's policy this node now has.
    private mutating func announce(at now: Instant, into outgoing: inout MessageQueue) {
        let untold = peers.keys.indices.filter { !peers.values[$0].isToldVersion }
        let (count, interval) = Limits.policyFanOut
        let message = PolicyMessage.version(version).encoded
        for index in untold.prefix(count) {
            peers.update(at: index) { $0.isToldVersion = true }
            outgoing.send(message, to: peers.keys[index])
            sendEarlierPolicies(to: peers.keys[index], into: &outgoing)
        }
        nextAnnouncement = untold.count > count ? now + interval : .never
    }

    /// Sends the earlier policies once a peer has the newest, so that it never follows their rules.
    private mutating func sendEarlierPolicies(to peer: NodeID, into outgoing: inout MessageQueue) {
        guard peers[peer]?.version == version, peers[peer]?.hasEarlierPolicies == false else {
            return
        }
        peers.update(peer) { $0.hasEarlierPolicies = true }
        for policy in history.earlier {
            outgoing.send(PolicyMessage.policy(policy).encoded, to: peer)
        }
    }

    /// Asks a peer that claims a newer policy to send it. Peers take turns whatever they claim, so
    /// that one with a false claim can't keep a real policy out.
    private mutating func askForNewer(at now: Instant, into outgoing: inout MessageQueue) {
        guard download == nil else { return }
        let ahead = peers.keys.indices.filter { index in
            let peer = peers.values[index]
            return peer.version ?? version > version && peer.askCount < Limits.policyAskCount
        }
        guard let index = ahead.min(by: { peers.values[$0].askedAt < peers.values[$1].askedAt })
        else { return }
        peers.update(at: index) { ($0.askCount, $0.askedAt) = ($0.askCount + 1, now) }
        download = (peers.keys[index], now + Limits.policyAnswerTime)
        outgoing.send(PolicyMessage.askPolicy.encoded, to: peers.keys[index])
    }
}

/// Counts the fleet policies that a node has adopted, and the policy messages that it has dropped.
public struct PolicyCounters: NamedCounters, Hashable {
    public var adopted: UInt64 = 0
    public var malformed: UInt64 = 0
    public var forged: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        ["adopted": adopted, "malformed": malformed, "forged": forged]
    }
}
