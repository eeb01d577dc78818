public import Discovery
import Identity
import Platform
import Store

/// A change of the swarms that a computer is in: one of its own, and a curated one beside that.
public enum SwarmChange: Hashable, Sendable {
    case join(Invitation)
    /// Leaves the curated swarm if there is one, and otherwise the computer's own.
    case leave
    case leaveOwn

    /// The request on a node's control socket.
    var line: String {
        switch self {
        case .join(let code): "join " + code.text
        case .leave: "leave"
        case .leaveOwn: "leave own"
        }
    }

    init(line: String) throws(MembershipError) {
        let plain = [Self.leave, .leaveOwn].first { $0.line == line }
        if let plain { self = plain } else { self = .join(try Invitation(typed: line)) }
    }

    var code: Invitation? { if case .join(let code) = self { code } else { nil } }

    /// Whether the change is about the curated swarm of the node in a data directory.
    func isCurated(in folder: String) -> Bool {
        self == .leave ? CuratedSwarmFiles(in: folder).hasJoined : code?.curatedSwarm != nil
    }

    /// Saves a change of the computer's own swarm. Throws if the code does not admit its node.
    func save(in directory: DataDirectory) throws {
        guard let code else { return try directory.forgetInvitation() }
        guard try !FleetMembership.join(with: code, in: directory) else { return }
        guard !code.swarm.isFleet else {
            throw DataError("This invite code has no certificate. Get one from bored invite.")
        }
        try directory.keep(code)
    }
}
