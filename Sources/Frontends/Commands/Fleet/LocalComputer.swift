import Discovery
import Glibc
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// This computer's node, API server and commands, which change their swarm together: the installed
/// services', or else those of the user's data directory.
struct LocalComputer {
    /// How long a node may take to start again.
    private static let restartTime = Interval.seconds(30)

    let isInstalled: Bool

    private let directory: DataDirectory
    private let node: ControlClient
    /// Root's way, which works without a running node.
    private var membership: ServiceMembership?

    /// Throws if this user may not move the computer.
    init(_ settings: Settings) throws {
        directory = try settings.dataDirectory()
        isInstalled =
            directory.isDefault && Installation.isPresent && directory.runningNode() == nil
        node = isInstalled ? .service : ControlClient(path: directory.path)
        guard isInstalled else { return }
        if let refusal = node.refusal { throw CommandError(refusal) }
        if ServiceSwarm.isChosenByRoot || node.runningNode() == nil {
            membership = try ServiceMembership(settings)
        }
    }

    var isRunning: Bool { node.runningNode() != nil }

    var curated: CuratedSwarmFiles { CuratedSwarmFiles(in: node.path) }

    /// Joins a curated swarm beside the computer's other one, or leaves it if the code is nil.
    func lend(to invitation: Invitation?) throws {
        if let membership {
            try membership.lend(to: invitation)
        } else if !isInstalled {
            try directory.lend(to: invitation)
        } else if try !node.changeSwarm(to: invitation?.text) {
            throw CommandError("The local node did not respond. Restart it, and try again.")
        }
    }

    /// Joins with an invite code, or leaves if it is nil, and waits until a running node has.
    func move(to invitation: Invitation?) throws {
        let before = Files.stamp(node.path + "/node.json")
        if let membership {
            if let invitation { try membership.join(invitation) } else { try membership.leave() }
        } else if try node.changeSwarm(to: invitation?.text) {
            try awaitRestart(in: invitation?.swarm ?? Invitation.publicSwarm, after: before)
        } else if isInstalled || directory.runningNode() != nil {
            throw CommandError("The local node did not respond. Restart it, and try again.")
        } else {
            try directory.changeSwarm(to: invitation)
        }
        // A swarm that the user joined alone would hide the services'.
        if isInstalled { try directory.forgetInvitation() }
    }

    private func awaitRestart(in swarm: String, after before: Files.Stamp?) throws {
        let end = SystemClock.now() + Self.restartTime
        // A node lists its models once it has started.
        while Files.stamp(node.path + "/node.json") == before
            || node.runningNode().map({ $0.swarm != swarm || $0.models.isEmpty }) ?? true
        {
            guard SystemClock.now() < end else {
                throw CommandError(
                    "The change is saved, but the node has not started again. See bored status.")
            }
            usleep(50_000)
        }
    }
}
