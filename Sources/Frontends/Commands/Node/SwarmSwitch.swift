import Discovery
import Identity
import Mailboxes
import MeshSession
import Platform
import Store
import Synchronization

/// Takes the requests with which `bored invite`, `join` and `leave` move a running node to another
/// swarm. It saves the change, and the node then starts again.
final class SwarmSwitch: Sendable {
    private let directory: DataDirectory
    private let refusal: String?
    /// Whether `--join` names a curated swarm, which leaves the fleet free to change.
    private let isLentByOption: Bool
    private let state = Mutex<(isDue: Bool, doorbell: Doorbell?)>((false, nil))

    init(_ settings: Settings, in directory: DataDirectory) {
        self.directory = directory
        isLentByOption = settings.string("lend") != nil
        let isService = directory.path == Installation.path
        // Only the installed service's group are the computer's owners.
        let options =
            ["swarm", "fleet"] + (isLentByOption ? [] : ["join"]) + (isService ? [] : ["group"])
        refusal =
            isService && ServiceSwarm.isChosenByRoot
            ? "Only root can change this computer's fleet. Run the command with sudo."
            : options.first(where: settings.isSet).map(Self.refusal)
    }

    private static func refusal(for option: String) -> String {
        "The local node was started with --\(option). Start it without that, and try again."
    }

    var isDue: Bool { state.withLock { $0.isDue } }

    func wake(with doorbell: Doorbell) { state.withLock { $0.doorbell = doorbell } }

    /// - Parameter code: An invite code, or nil to leave.
    func request(_ code: String?) throws {
        if let refusal { throw CommandError(refusal) }
        let (invitation, curated) = (
            try code.map(Joining.read), CuratedSwarmFiles(in: directory.path)
        )
        // A curated swarm is joined beside the other one, and left before it.
        guard (invitation ?? curated.invitation)?.curatedSwarm == nil else {
            guard !isLentByOption || invitation == curated.invitation else {
                throw CommandError(Self.refusal(for: "join"))
            }
            return try curated.keep(invitation)
        }
        try directory.changeSwarm(to: invitation)
        state.withLock { state in
            state.isDue = true
            state.doorbell?.ring()
        }
    }
}

extension DataDirectory {
    /// Saves an invite code if it admits this directory's node, or forgets the saved one.
    func changeSwarm(to invitation: Invitation?) throws {
        guard let invitation else { return try forgetInvitation() }
        guard try !checkingMembership({ try FleetMembership.join(with: invitation, in: self) })
        else { return }
        guard Fleet(swarm: invitation.swarm) == nil else {
            throw CommandError("This invite code has no certificate. Get one from bored invite.")
        }
        try keep(invitation)
    }
}
