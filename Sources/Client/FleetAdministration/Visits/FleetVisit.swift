import Circle
public import Identity
public import MeshNode
public import MeshSession
import Platform
public import Primitives
import Runtime
public import Store
import Wire

/// A short connection to a fleet by the holder of its key, as a temporary member.
public struct FleetVisit: ~Copyable {
    public var session: MeshSession
    let peers: BootstrapPeers
    /// How long each step waits for the fleet's nodes.
    let timeout: Interval
    /// The nodes that `survey` has found. In a large fleet, gossip forgets some before it ends.
    private(set) var surveyed: [NodeRecord] = []

    /// - Parameter session: An observer that joins the fleet through `peers`.
    public init(_ session: consuming MeshSession, through peers: BootstrapPeers, timeout: Interval)
    {
        self.session = session
        self.peers = peers
        self.timeout = timeout
    }

    /// Updates a fleet's roster with the revocations that its nodes know and the certificates that
    /// they present. Throws if no node responds.
    ///
    /// - Parameter word: The ID or ID prefix of a node to contact even in a large fleet.
    /// - Returns: The IDs of the nodes that responded, and of their certificates.
    public mutating func update(_ roster: inout Roster, seeking word: String) throws -> Set<NodeID>
    {
        guard try session.health(within: timeout) != nil else { throw FleetError.noResponse(peers) }
        let ids = try seek(word) + session.loop.node.knownStates.map(\.state.id)
        let presented = presented(by: ids)
        roster.note(presented)
        for member in session.loop.node.circleMembers where roster.isHome {
            roster.name(member.id, member.name)
        }
        catchUp(&roster)
        return Set(presented.flatMap { [$0, $1.member] })
    }

    /// Sends a revocation list to the fleet.
    public mutating func publish(_ list: Revocations) throws {
        session.loop.with { node, now, outbox in node.publish(list, at: now, into: &outbox) }
        // Allow time to retransmit a lost packet.
        try session.wait(for: .seconds(1))
        guard session.loop.node.peerCount > 0 else { throw FleetError.onlyRevokedNodes }
    }

    /// Adds the revocations that the fleet's nodes know to its roster.
    public func catchUp(_ roster: inout Roster) {
        roster.catchUp(with: session.loop.node.revocations.lists)
    }

    /// Finds all the nodes that can be reached. Throws if none responds.
    public mutating func survey() throws {
        guard let states = try session.survey(within: timeout, nodeLimit: Limits.fleetNodeCount)
        else {
            throw FleetError.noResponse(peers)
        }
        surveyed = states.map(\.record)
    }

    /// Starts a session with a surveyed node, unless there is one.
    mutating func dial(_ record: NodeRecord) {
        guard !session.loop.node.hasPeer(record.id) else { return }
        session.loop.with { $0.send(SurveyQuery.dial(record), at: $1, into: &$2) }
    }

    /// Asks each node that `discover` connects to for its status, and leaves the fleet.
    public mutating func memberReports(discover: (inout FleetVisit) throws -> Void) throws
        -> [MemberReport]
    {
        session.loop.with { node, _, _ in node.beginStatusPoll() }
        try discover(&self)
        try session.wait(atMost: Limits.surveyAnswerTime) { node in
            node.memberReports.allSatisfy { $0.status != nil || !$0.followsPolicies }
        }
        let reports = session.loop.node.memberReports
        try session.leave()
        return reports
    }

    /// Connects to the nodes whose IDs start with `word`, and returns those IDs.
    private mutating func seek(_ word: String) throws -> [NodeID] {
        guard word.count >= 8 else { return [] }
        var ids = session.loop.node.knownStates.map(\.state.id).filter {
            $0.description.hasPrefix(word)
        }
        let isKnown = !ids.isEmpty
        for id in ids {
            session.loop.with { node, now, outbox in node.reach(id, at: now, into: &outbox) }
        }
        if !isKnown, let id = Bytes32(hexadecimal: word).map({ NodeID($0) }) {
            session.loop.with { node, now, outbox in node.lookUp(id, at: now, into: &outbox) }
            ids = [id]
        }
        try session.wait(atMost: .seconds(2), checkingEvery: .milliseconds(50)) { node in
            !ids.contains { !node.hasPeer($0) && (isKnown || node.isLookingUp($0)) }
        }
        return ids
    }
}
