import Discovery
import Identity
import Platform
import Primitives
import Runtime
import Store

/// Finds the installed service's swarm and fleet membership, which commands use by default.
enum ServiceFollowing {
    typealias FileReader = SwarmChoice.FileReader

    /// The swarm that the installed service's `node.env` chooses, if any, with its invite code.
    static func configured(_ readFile: FileReader) throws(MembershipError) -> Invitation? {
        let values = ServiceSwarm.overrides(in: readFile(ServiceSwarm.nodeSettingsPath) ?? [])
        guard let code = values["BORED_JOIN"] else {
            let fleet = values["BORED_FLEET"].map { "fleet:" + $0.lowercased() }
            return (fleet ?? values["BORED_SWARM"]).map {
                Invitation(swarm: Swarm(name: $0), addresses: [])
            }
        }
        guard let invitation = try? Invitation(in: code) else {
            throw .usage(
                "BORED_JOIN in \(ServiceSwarm.nodeSettingsPath) is not a valid invite code. "
                    + "Replace it with: sudo bored join CODE")
        }
        return invitation.curatedSwarm == nil ? invitation : nil
    }

    /// The installed service's swarm, or nil if nothing on this machine names one.
    static func swarm(_ readFile: FileReader) throws(MembershipError) -> Swarm? {
        try configured(readFile)?.swarm ?? ServiceSwarm.namePaths.flatMap { lines(readFile($0)) }
            .first.map(Swarm.init(name:)) ?? RunningNode.ofInstalledService(readFile)?.swarm
    }

    /// The installed service's invite code for a swarm and the proof-of-work nonce of the key in
    /// it, or nil if this user has no access to one.
    static func credentials(for swarm: Swarm, _ readFile: FileReader) -> (
        invitation: Invitation, nonce: UInt64
    )? {
        for shared in ServiceSwarm.memberPaths.map({ lines(readFile($0)) }) where shared.count == 2
        {
            guard let invitation = try? Invitation(in: shared[0]), let nonce = UInt64(shared[1]),
                invitation.swarm == swarm
            else { continue }
            return (invitation, nonce)
        }
        // A code from `bored fleet admit` works only with the service's own key.
        guard let invitation = try? configured(readFile), invitation.swarm == swarm,
            invitation.certificate == nil || invitation.secret != nil
        else { return nil }
        return (invitation, 0)
    }

    private static func lines(_ bytes: [UInt8]?) -> [String] {
        String(decoding: bytes ?? [], as: UTF8.self).split(separator: "\n").map(String.init)
    }
}
