import Glibc
public import Identity
public import Platform
import Primitives
public import Store

/// The keys that a client signs its requests with. By default each command gets new keys, so
/// that nodes cannot link a user's commands. With `--as NAME` the keys persist, so nodes can reuse
/// the KV caches of the previous command.
public struct ClientIdentity: ~Copyable {
    public let keys: NodeKeys
    public let firstSequence: UInt64
    private let directory: DataDirectory?
    private let lock: DataLock?
    private let startedAt = SystemClock.now()

    /// Whether a client's keys persist between commands, which lets nodes keep KV caches for its
    /// next prompt.
    public var isLasting: Bool { directory != nil }

    /// Creates an ephemeral client identity with new random keys.
    public init() {
        keys = NodeKeys.make(entropy: SystemEntropy.bytes(64))
        firstSequence = wallMilliseconds()
        directory = nil
        lock = nil
    }

    /// Loads a named client identity's keys from the data directory, creating them on first use.
    /// Throws if another command is using them.
    public init(named name: String, in data: DataDirectory) throws(DataError) {
        let directory = try data.clientIdentity(named: name)
        let held = try directory.lock(
            otherwise:
                "The identity '\(name)' is in use by another command. Wait for it to finish, or "
                + "use another name.")
        let known = try directory.keys()
        let first = directory.firstSequence(wallMilliseconds: wallMilliseconds())
        try directory.noteSequence(first, wallMilliseconds: wallMilliseconds())
        (keys, firstSequence) = (known, first)
        self.directory = directory
        lock = consume held
    }

    /// Saves the highest sequence number that a persistent client identity may have signed, so that
    /// the next command starts above it.
    public func leave() {
        // If the write fails, the clock alone keeps later sequence numbers increasing.
        try? directory?.noteSequence(
            firstSequence + SystemClock.now().since(startedAt).milliseconds,
            wallMilliseconds: wallMilliseconds())
    }
}

/// Unix time in milliseconds, the starting point for the sequence numbers that a node signs.
public func wallMilliseconds() -> UInt64 {
    var time = timespec()
    // The pointer refers to a local variable.
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    return UInt64(max(0, time.tv_sec)) * 1_000 + UInt64(time.tv_nsec / 1_000_000)
}
