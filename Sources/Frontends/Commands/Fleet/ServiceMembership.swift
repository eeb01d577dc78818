import Discovery
import Glibc
import Identity
import MeshSession
import Platform
import Primitives
import Runtime
import Store

extension OptionSpecification {
    static let wholeComputer = OptionSpecification(
        "service", .flag,
        "apply to the installed node, API server and their users' commands (needs sudo)")
}

/// Moves the installed node and gateway, and the commands of this computer's users, into or out of
/// a swarm.
struct ServiceMembership {
    private let target: TargetDirectory
    private let caller = UserAccount.caller(environment: environmentValue)

    /// Throws unless the service is installed and this process runs as root.
    init(_ settings: Settings) throws {
        target = try TargetDirectory(settings, isForChanges: true, isOfService: true)
    }

    /// Whether the service is installed, and a command works on the user's default data directory.
    static func isLeftOut(by settings: Settings) -> Bool {
        settings.string("data") == nil && Installation.isPresent
    }

    /// Warns that the installed services do not follow a user into a fleet.
    ///
    /// - Parameter command: The command that would move them.
    static func noteLeftOut(_ command: String) {
        Console.note(
            "(This applies only to your own commands. The installed node, API server and web UI "
                + "stay where they are. To move them, run: \(command))")
    }

    /// Whether the installed service has joined a swarm or is configured to use one.
    static var hasJoined: Bool {
        let settings = (try? FileBytes.read(ServiceSwarm.nodeSettingsPath)) ?? []
        return [
            DataDirectory.invitationPath(in: Installation.path), ServiceSwarm.namePath,
        ]
        .contains(where: ModelFiles.isThere) || !ServiceSwarm.overrides(in: settings).isEmpty
    }

    func keys() throws -> NodeKeys { try target.change { try $0.keys() } }

    func join(_ invitation: Invitation) throws {
        let keys = try keys()
        let invitation = try checkingMembership { try invitation.enrolling { keys.id } }
        try target.change { try $0.changeSwarm(to: invitation) }
        try ServiceSwarm.publish(invitation, keys: keys, reader: caller, folder: target.path)
        try apply(invitation.swarm)
    }

    func lend(to invitation: Invitation?) throws {
        try target.change { try $0.lend(to: invitation) }
    }

    func leave() throws {
        try target.change { try $0.forgetInvitation() }
        try ServiceSwarm.withdraw()
        try apply(Invitation.publicSwarm)
    }

    /// Restarts the installed services, and waits until the node runs in the given swarm.
    private func apply(_ swarm: String) throws {
        for path in try ServiceSwarm.disableOverrides() {
            Console.note("(Commented out the lines in \(path) that chose a swarm.)")
        }
        noteOwnSwarm(otherThan: swarm)
        let units = ["bored-node.service", "bored-serve.service"]
        let restart = "sudo systemctl restart bored-node bored-serve"
        guard Systemd.isRunning else {
            return Console.note("(To apply this, restart the services.)")
        }
        guard Systemd.control(["try-restart"] + units) else {
            throw CommandError("The change is saved, but the services did not restart: \(restart)")
        }
        guard Systemd.control(["is-active", units[0]]) else {
            return Console.note("(The node is not running. To start it, run: \(restart))")
        }
        let end = SystemClock.now() + .seconds(15)
        while try target.change({ $0.runningNode()?.swarm }) != swarm {
            guard SystemClock.now() < end else {
                throw CommandError(
                    "The change is saved, but the node has not started in the new swarm. See "
                        + "journalctl -u bored-node.")
            }
            usleep(50_000)
        }

        Console.note("(The node, the API server and users' commands now use \(meshName(swarm)).)")
    }

    /// Warns the user who ran `sudo` if their own data directory has joined another swarm, which
    /// their commands keep using.
    private func noteOwnSwarm(otherThan swarm: String) {
        let path = DataDirectory.invitationPath(in: caller.home + "/.bored")
        guard let bytes = try? caller.act({ try FileBytes.read(path) }),
            (try? Invitation(in: String(decoding: bytes, as: UTF8.self)))?.swarm != swarm
        else { return }
        Console.note(
            "(The commands of user \(caller.name) stay in the swarm that they joined. To follow "
                + "the services, run bored fleet leave without sudo.)")
    }
}
