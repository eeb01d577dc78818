import Discovery
public import Mailboxes
import Platform
public import Store
import Synchronization

/// The running node's end of `LocalComputer.change`. It saves the change, and the node then starts
/// again.
public final class SwarmSwitch: Sendable {
    private let directory: DataDirectory
    private let fixingOption: String?
    private let isLentByOption: Bool
    private let state = Mutex<(isDue: Bool, doorbell: Doorbell?)>((false, nil))

    /// - Parameters:
    ///   - fixingOption: An option of the node that would undo a change, or forbids it.
    ///   - isLentByOption: Whether `--join` names a curated swarm.
    public init(in directory: DataDirectory, fixingOption: String?, isLentByOption: Bool) {
        (self.directory, self.fixingOption) = (directory, fixingOption)
        self.isLentByOption = isLentByOption
    }

    static func refusal(for option: String) -> DataError {
        DataError(
            "The local node was started with --\(option). Start it without that, and try again.")
    }

    public var isDue: Bool { state.withLock { $0.isDue } }

    public func wake(with doorbell: Doorbell) { state.withLock { $0.doorbell = doorbell } }

    /// Carries out a request from the control socket.
    public func request(_ line: String) throws {
        if directory.path == Installation.path, ServiceSwarm.isChosenByRoot {
            throw MembershipError.needsRoot
        }
        if let fixingOption { throw Self.refusal(for: fixingOption) }
        let (change, curated) = (try SwarmChange(line: line), CuratedSwarmFiles(in: directory.path))
        guard !change.isCurated(in: directory.path) else {
            guard !isLentByOption || change.code == curated.invitation else {
                throw Self.refusal(for: "join")
            }
            return try curated.keep(change.code)
        }
        try change.save(in: directory)
        state.withLock { state in
            state.isDue = true
            state.doorbell?.ring()
        }
    }
}
