import Discovery
import Identity
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// A short connection to a fleet by the holder of its key. The key certifies a temporary member for
/// it, so it works whatever the state of this machine's membership.
struct FleetVisit {
    /// The options of a client that joins a fleet as a temporary member.
    let settings: Settings
    let directory: DataDirectory

    /// Prepares a connection to a fleet through `--peer`, or else the local node.
    ///
    /// - Parameter looksAround: Whether to search the local network if there is neither.
    init(to roster: Roster, from directory: DataDirectory, _ given: Settings, looksAround: Bool)
        throws
    {
        let secret = Bytes32(SystemEntropy.bytes(32))
        var invitation = Invitation(swarm: roster.fleet.swarmName, addresses: [])
        invitation.secret = secret
        invitation.certificate = Certificate(
            member: NodeKeys(onlySigningWith: secret).id, region: "",
            until: WallTime.now().seconds + 86_400, fleet: roster.signer)
        var arguments = ["--join", invitation.text, "--data", directory.path]
        arguments += ["--wait", given.string("wait") ?? "5"]
        arguments += given.list("peer").flatMap { ["--peer", $0] }
        if !looksAround { arguments.append("--no-local-discovery") }
        settings = try Settings(
            PromptCommand.specification, arguments: arguments,
            environment: { $0 == "BORED_NO_LOCAL_DISCOVERY" ? environmentValue($0) : nil },
            readFile: { _ in nil })
        self.directory = directory
    }

    /// Updates a fleet's roster with the revocations that its nodes know and the certificates that
    /// they present. Throws if no node responds.
    ///
    /// - Parameters:
    ///   - word: The ID or ID prefix of a node to contact even in a large fleet.
    ///   - sign: Given the updated roster and the IDs that responded, returns a revocation list to
    ///     send to the fleet.
    func update(
        _ roster: inout Roster, seeking word: String = "",
        publishing sign: (inout Roster, Set<NodeID>) throws -> Revocations? = { _, _ in nil }
    ) throws {
        let contacts = try settings.bootstrapPeers(directory)
        var session = try settings.joinMesh(through: contacts.addresses, isObserver: true)
        guard try session.health(within: try settings.seconds("wait")) != nil else {
            throw CommandError(noResponseFrom: contacts)
        }
        let ids = try Self.seek(word, &session) + session.loop.node.knownStates.map(\.state.id)
        let presented = ids.compactMap { id in
            session.loop.node.certificate(of: id).map { (id, $0) }
        }
        roster.note(presented)
        let seen = Set(presented.flatMap { [$0, $1.member] })
        roster.catchUp(with: session.loop.node.revocations.lists)
        if let list = try sign(&roster, seen) {
            session.loop.with { node, now, outbox in node.publish(list, at: now, into: &outbox) }
            // Allow time to retransmit a lost packet.
            try session.wait(for: .seconds(1))
            guard session.loop.node.peerCount > 0 else {
                throw CommandError(
                    "Only revoked nodes responded, so the fleet was not notified. Run the command "
                        + "again with --peer and the address of another member.")
            }
        }
        try session.leave()
    }

    /// Joins a fleet as a temporary member, and finds all the nodes that can be reached. Throws if
    /// none responds.
    func survey() throws -> MeshSession {
        let contacts = try settings.bootstrapPeers(directory)
        var session = try settings.joinMesh(
            through: contacts.addresses,
            stateLimit: Limits.surveyNodeCount, isObserver: true)
        let timeout = try settings.seconds("wait")
        guard try session.health(within: timeout, isSurvey: true) != nil else {
            throw CommandError(noResponseFrom: contacts)
        }
        return session
    }

    /// Connects to the nodes whose IDs start with `word`, and returns those IDs.
    private static func seek(_ word: String, _ session: inout MeshSession) throws -> [NodeID] {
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
