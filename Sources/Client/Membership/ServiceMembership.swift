import Discovery
import Glibc
import Identity
import Platform
import Primitives
import Store

/// Root's way to move the installed node and API server, and the commands of this computer's users,
/// into or out of a swarm.
struct ServiceMembership {
    private let owner: UserAccount
    private let caller = UserAccount.caller(environment: environmentValue)
    private let note: (String) -> Void

    /// Throws unless the service is installed and this process runs as root.
    init(note: @escaping (String) -> Void) throws {
        (owner, self.note) = (try Installation.owner(), note)
        guard UserAccount.current.id == 0 else { throw MembershipError.needsRoot }
    }

    /// Runs `body` on the services' data directory, as their user.
    func act<Value>(_ body: (DataDirectory) throws -> Value) throws -> Value {
        try owner.act { try body(try DataDirectory(Installation.path)) }
    }

    func change(_ change: SwarmChange) throws {
        try act(change.save)
        if let code = change.code {
            let keys = try act { try $0.keys() }
            try ServiceSwarm.publish(
                code.enrolling { keys.id }, keys: keys, reader: caller, folder: Installation.path)
        } else {
            try ServiceSwarm.withdraw()
        }
        try apply(change.code?.swarm ?? .public)
    }

    /// Restarts the installed services, and waits until the node runs in the given swarm.
    private func apply(_ swarm: Swarm) throws {
        for path in try ServiceSwarm.disableOverrides() {
            note("Commented out the lines in \(path) that chose a swarm.")
        }
        noteOwnSwarm(otherThan: swarm)
        let units = ["bored-node.service", "bored-serve.service"]
        let restart = "sudo systemctl restart bored-node bored-serve"
        guard Systemd.isRunning else {
            return note("To apply this, restart the services.")
        }
        guard Systemd.control(["try-restart"] + units) else {
            throw DataError("The change is saved, but the services did not restart: \(restart)")
        }
        guard Systemd.control(["is-active", units[0]]) else {
            return note("The node is not running. To start it, run: \(restart)")
        }
        let end = SystemClock.now() + .seconds(15)
        while try act({ $0.runningNode()?.swarm }) != swarm {
            guard SystemClock.now() < end else {
                throw DataError(
                    "The change is saved, but the node has not started in the new swarm. See "
                        + "journalctl -u bored-node.")
            }
            usleep(50_000)
        }
        guard try act({ $0.runningNode()?.isClosed }) != true else { return }
        let title = swarm.isFleet ? "the fleet" : "swarm '\(swarm.name)'"
        note("The node, the API server and users' commands now use \(title).")
    }

    /// Warns the user who ran `sudo` if their own data directory has joined another swarm, which
    /// their commands keep using.
    private func noteOwnSwarm(otherThan swarm: Swarm) {
        guard let code = try? caller.act({ DataDirectory.invitation(in: caller.home + "/.bored") }),
            code.swarm != swarm
        else { return }
        note(
            "The commands of user \(caller.name) stay in the swarm that they joined. To follow "
                + "the services, run bored fleet leave without sudo.")
    }
}
