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

    /// Whether a client's keys persist between commands, which lets nodes keep KV caches for its
    /// next prompt.
    var isLasting: Bool { directory != nil }

    /// The client identity (signing keys) named by `--as`, or else an ephemeral one.
    static func of(_ settings: Settings) throws -> ClientIdentity {
        guard let name = settings.string("as"), !settings.flag("alone") else {
            return ClientIdentity()
        }
        guard DataDirectory.isIdentityName(name) else {
            throw UsageError(
                "--as takes 1 to \(Limits.clientNameByteCount) letters, digits, - and _.")
        }
        let data = try settings.dataDirectory()
        do throws(DataError) { return try ClientIdentity(named: name, in: data) } catch {
            // A name from the environment or a configuration file applies to every command, and a
            // server holds it for as long as it runs.
            guard !settings.typedNames.contains("as") else { throw error }
            Console.note("(using a new key. \(error))")
            return ClientIdentity()
        }
    }

    /// Creates an ephemeral client identity with new random keys.
    init() {
        keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        firstSequence = wallMilliseconds()
        directory = nil
        lock = nil
    }

    /// Loads a named client identity's keys from the data directory, creating them on first use.
    /// Throws if another command is using them.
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

    /// Saves the highest sequence number that a persistent client identity may have signed, so that
    /// the next command starts above it.
    func leave() {
        // If the write fails, the clock alone keeps later sequence numbers increasing.
        try? directory?.noteSequence(
            firstSequence + SystemClock.now().since(startedAt).milliseconds)
    }
}
