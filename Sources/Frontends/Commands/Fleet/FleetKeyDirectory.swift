import FleetAdministration
import Identity
import Membership
import Platform
import Primitives
import Store

/// The data directory that holds a fleet's key, and the user as whom commands open it.
///
/// Under `sudo` it is the invoking user's directory, unless root has a fleet of its own. No command
/// puts the key in the service's directory, where a process that faces the network could read it.
/// Only the web UI does, for a home fleet, in which that process can invite and revoke anyway.
struct FleetKeyDirectory {
    private var user = UserAccount.current
    private var path: String
    private let settings: Settings

    /// - Parameter isForService: Whether a new key would be for the installed service.
    init(_ settings: Settings, isForService: Bool = false) throws {
        self.settings = settings
        path = settings.mesh.data ?? DataDirectory.defaultPath(environment: environmentValue)
        let caller = UserAccount.caller(environment: environmentValue)
        let callers = caller.home + "/.bored"
        // The paths are equal if `sudo` has kept `HOME`.
        guard settings.mesh.data == nil, caller.id != user.id, !caller.home.isEmpty,
            path == callers || !ModelFiles.isThere(DataDirectory.rosterPath(in: path))
        else { return }
        let hasKey = try caller.act { ModelFiles.isThere(DataDirectory.rosterPath(in: callers)) }
        if hasKey || isForService || settings.flag(.service) {
            (user, path) = (caller, callers)
        } else if Self.isWithService, let owner = UserAccount.owner(of: Installation.path) {
            (user, path) = (owner, Installation.path)
        }
    }

    /// Whether the installed web UI has created a fleet.
    static var isWithService: Bool { Files.isDirectory(Installation.path + "/fleet") }

    /// Runs `body` on the data directory with a fleet's key, as the user who owns that directory.
    func use<Value>(_ body: (DataDirectory) throws -> Value) throws -> Value {
        try wordingFleetErrors {
            do {
                return try user.act { try body(try DataDirectory(path)) }
            } catch FleetError.noFleetKey where isInNoFleet {
                throw CommandError(
                    "This computer is not in a fleet. To start one, run bored invite, or bored "
                        + "fleet new NAME for an organization. To enter one, run bored join CODE.")
            }
        }
    }

    private var isInNoFleet: Bool {
        !Self.isWithService && (try? settings.followingLocalNode())?.swarm.isFleet == false
    }
}
