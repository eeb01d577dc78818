import Synchronization

/// Connections to sandboxes that wait for another request. Starting one as a systemd service costs
/// more than many a task. Each exits by itself after a few idle seconds.
final class IdleSandboxes: Sendable {
    static let shared = IdleSandboxes()

    /// The oldest connection is closed to make room.
    private static let limit = 64

    private let connections = Mutex<[SandboxConnection]>([])

    func take(at socketPath: String?) -> SandboxConnection? {
        connections.withLock { all in
            all.lastIndex { $0.socketPath == socketPath }.map { all.remove(at: $0) }
        }
    }

    /// A child process is not kept, because it is cheap and has to be reaped.
    func add(_ connection: SandboxConnection) {
        guard connection.socketPath != nil else { return }
        connections.withLock { $0 = $0.suffix(Self.limit - 1) + [connection] }
    }
}
