import Identity
import Platform
import Primitives
import Store

/// The keys that a client signs its requests with. By default each command gets new keys, so
/// that nodes cannot link a user's commands. With `--as NAME` the keys persist, so nodes can reuse
/// the KV caches of the previous command.
struct ClientIdentity: ~Copyable {
    let keys: NodeKeys
    let firstSequence: UInt64
    private let directory: DataDirectory?
    private let lock: DataLock?
    private let startedAt = SystemClock.now()

    /// Whether the keys persist, which lets nodes keep KV caches for the next prompt.
    var isLasting: Bool { directory != nil }

    /// The identity named by `--as`, or else an ephemeral one.
    static func of(_ settings: Settings) throws -> ClientIdentity {
        guard let name = settings.string("as"), !settings.flag("alone") else {
            return ClientIdentity()
        }
        guard DataDirectory.isIdentityName(name) else {
            throw UsageError(
                "--as takes 1 to \(Limits.clientNameByteCount) letters, digits, - and _.")
        }
        return try ClientIdentity(named: name, in: try settings.dataDirectory())
    }

    /// Creates an ephemeral identity.
    init() {
        keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        firstSequence = wallMilliseconds()
        directory = nil
        lock = nil
    }

    /// Loads a named identity, creating it on first use. Throws if another command is using it.
    init(named name: String, in data: DataDirectory) throws(DataError) {
        let directory = try data.clientIdentity(named: name)
        let held = try directory.lock(
            otherwise:
                "The identity '\(name)' is in use by another command. Wait for it to finish, or "
                + "use another name.")
        let known = try directory.keys()
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        try directory.noteSequence(first)
        (keys, firstSequence) = (known, first)
        self.directory = directory
        lock = consume held
    }

    /// Records the sequence numbers that the command used.
    func leave() {
        // If the write fails, the clock alone keeps later sequence numbers increasing.
        try? directory?.noteSequence(
            firstSequence + SystemClock.now().since(startedAt).milliseconds)
    }
}
