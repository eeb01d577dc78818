import Glibc
public import Identity
import JSON
import Networking
public import Platform
public import Presence
public import Primitives

/// The directory with everything that a node keeps between runs.
///
///     key            secret keys, mode 0600, generated on the first start
///     sequence       an upper bound on the sequence numbers that earlier runs signed
///     peers          peer records, for rejoining the mesh
///     joined         the invite code that the node used to join its swarm
///     circle         the secret of the node's circle, outside a fleet
///     shared-models  the models that the circle has asked for, pinned or released
///     node.json      how to reach the running node; absent if none runs
///     lock           locked by the running node
///     presence.sock  the running node's socket: see ControlSocket
///     pause          `until resumed`, or `until SECONDS` since 1970; absent if not paused
///     traffic        `DAY BYTES`: the local day since 1970, and the bytes sent and received in it
///     models/        see ModelStore
///     prompters/     a directory with a key for each `bored prompt --as NAME`
public struct DataDirectory: Sendable {
    public let path: String
    private let reservation: NumberedFolder.Reservation?

    /// Opens a node's data directory, creating it (mode 0700) if it does not exist. In a path such
    /// as `/data/node-#`, the `#` stands for a number that gives each node its own directory: see
    /// `NumberedFolder`.
    public init(_ path: String) throws(DataError) {
        guard !path.isEmpty else {
            throw DataError(
                "This user has no home directory for keys and models. Choose a directory with "
                    + "--data or BORED_DATA.")
        }
        let numbered = try NumberedFolder(path)
        let path = numbered?.path ?? path
        self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
        reservation = numbered?.reservation
        do {
            try Files.makeDirectory(self.path, mode: 0o700)
        } catch {
            throw DataError("Cannot create the data directory \(path): \(error.reason).")
        }
        guard Files.isDirectory(self.path) else {
            throw DataError("\(path) is a file, not a data directory.")
        }
        guard unsafe access(self.path, R_OK | W_OK | X_OK) == 0 else {
            let reason = SystemError.last("access").reason
            let remedy = UserAccount.remedy(for: self.path).map { " (\($0))" } ?? ""
            throw DataError("Cannot use the data directory \(path): \(reason)\(remedy).")
        }
    }

    /// The default data directory: `BORED_DATA`, or else `.bored` in the home directory. The home
    /// directory comes from `HOME`, or from the user database if a service manager leaves that
    /// unset. Empty if there is none.
    public static func defaultPath(environment: (String) -> String?) -> String {
        if let path = environment("BORED_DATA"), !path.isEmpty { return path }
        if let home = environment("HOME"), !home.isEmpty { return home + "/.bored" }
        let home = UserAccount.current.home
        return !home.isEmpty && home != "/" && Files.isDirectory(home) ? home + "/.bored" : ""
    }

    package func file(_ name: String) -> String { path + "/" + name }
}

// MARK: one node at a time

/// A process's exclusive lock on a data directory, released however the process exits.
public struct DataLock: ~Copyable, Sendable {
    private let lock: FileLock
    fileprivate init(_ lock: consuming FileLock) { self.lock = lock }
}

extension DataDirectory {
    /// Locks the data directory for this process. If another process has the lock, throws an error
    /// with `sentence` as its message.
    public func lock(otherwise sentence: String? = nil) throws(DataError) -> DataLock {
        if let lock = reservation?.take() { return DataLock(lock) }
        // `runningNode` of another process may hold the lock for microseconds.
        for attempt in 0..<6 {
            if attempt > 0 { usleep(10_000) }
            do {
                let file = try File(self.file("lock"), O_RDWR | O_CREAT, mode: 0o600)
                if let lock = FileLock(file) {
                    // Remove the stale file of a node that was killed.
                    try Files.remove(self.file("node.json"))
                    return DataLock(lock)
                }
            } catch {
                throw DataError(error)
            }
        }
        throw DataError(
            sentence
                ?? "Another node uses the data directory \(path). Stop it, or choose a "
                + "different directory with --data.")
    }

    /// The directory that holds the key of a named client identity. Traps if the name is invalid.
    public func clientIdentity(named name: String) throws(DataError) -> DataDirectory {
        precondition(Self.isIdentityName(name))
        return try DataDirectory(DataDirectory(file("prompters")).file(name))
    }

    /// Whether a name is valid for a client identity (`bored prompt --as NAME`): 1 to 64 ASCII
    /// letters, digits, `-` and `_`.
    public static func isIdentityName(_ name: String) -> Bool {
        (1...Limits.clientNameByteCount).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}

// MARK: peers

extension DataDirectory {
    /// Saves records of peers for the next start, at most `Limits.keptPeerCount` of them.
    public func keep(peers: [NodeRecord]) throws(DataError) {
        var writer = ByteWriter(reserving: 4_096)
        writer.write(Self.peersVersion)
        let kept = peers.prefix(Limits.keptPeerCount)
        writer.writeVarint(kept.count)
        for record in kept { writer.write(record) }
        do { try Files.write(writer.bytes, to: file("peers"), mode: 0o600, isDurable: false) } catch
        {
            throw DataError(error)
        }
    }

    /// The saved peer records; empty if the file is missing or corrupt, since peers can be found in
    /// other ways. The node verifies each signature before use.
    public func keptPeers() -> [NodeRecord] {
        let limit = Limits.keptPeerCount * (Limits.recordByteCount + 2) + 16
        guard let bytes = try? Files.read(file("peers"), limit: limit) else { return [] }
        return (try? Self.decodePeers(bytes)) ?? []
    }

    private static let peersVersion: UInt8 = 1

    private static func decodePeers(_ bytes: [UInt8]) throws(WireError) -> [NodeRecord] {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == peersVersion else { throw .invalid }
        var records: [NodeRecord] = []
        for _ in 0..<(try reader.readCount(limit: Limits.keptPeerCount)) {
            records.append(try reader.readRecord())
        }
        try reader.finish()
        return records
    }
}

// MARK: the key

/// The format of the file that holds a node's secret keys.
///
///     0   8  "boredkey"
///     8   1  version, 1
///     9  32  Ed25519 seed
///     41 32  X25519 secret
///     73  8  proof-of-work nonce
///     81 32  checksum: BLAKE2b-256 of the preceding 81 bytes
enum KeyFile {
    private static let magic = Array("boredkey".utf8)
    private static let version: UInt8 = 1
    static let byteCount = 113

    static func encode(_ keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: byteCount)
        writer.write(magic)
        writer.write(version)
        writer.write(keys.signingSeed.bytes)
        writer.write(keys.agreementSecret.bytes)
        writer.write(keys.puzzleNonce)
        writer.write(Digest.of(writer.bytes, for: .token))
        return writer.bytes
    }

    /// Decodes a node's secret keys from its key file, or throws an error that says what is wrong
    /// with the file.
    static func decode(_ bytes: [UInt8]) throws(DataError) -> NodeKeys {
        guard bytes.starts(with: magic), bytes.count > magic.count else {
            throw DataError("it is not a key file")
        }
        guard bytes[magic.count] == version else {
            throw DataError("it has version \(bytes[magic.count]), expected \(version)")
        }
        guard bytes.count == byteCount,
            Digest.of(Array(bytes.dropLast(32)), for: .token).bytes == Array(bytes.suffix(32))
        else { throw DataError("it is damaged") }
        var reader = ByteReader(bytes[9..<81])
        guard let seed = try? reader.readBytes(32), let secret = try? reader.readBytes(32),
            let nonce = try? reader.readUInt64()
        else { throw DataError("it is damaged") }
        return NodeKeys(
            signingSeed: Bytes32(seed), agreementSecret: Bytes32(secret), puzzleNonce: nonce)
    }
}

extension DataDirectory {
    /// This node's keys, generated on its first start.
    ///
    /// Throws if the file is readable by other users or corrupt: a node never silently takes a new
    /// identity.
    public func keys(puzzleBitCount: Int = Limits.puzzleBitCount) throws(DataError) -> NodeKeys {
        let path = file("key")
        do {
            if let bytes = try Files.read(path, limit: 4_096) { return try read(bytes, at: path) }
            let keys = NodeKeys.make(
                entropy: SystemEntropy.bytes(64), puzzleBitCount: puzzleBitCount)
            if try Files.create(KeyFile.encode(keys), at: path, mode: 0o600) { return keys }
            // Another process created the keys at the same time.
            guard let bytes = try Files.read(path, limit: 4_096) else {
                throw DataError("The key file \(path) disappeared while it was being created.")
            }
            return try read(bytes, at: path)
        } catch let error as SystemError {
            throw DataError("Cannot use the key file: \(error).")
        } catch let error as DataError {
            throw error
        } catch {
            throw DataError("\(error)")
        }
    }

    private func read(_ bytes: [UInt8], at path: String) throws(DataError) -> NodeKeys {
        if let (mode, _) = Files.permissions(path), mode & 0o077 != 0,
            Files.keepsPermissions(in: self.path)
        {
            throw DataError(
                "The key file \(path) is readable by other users (mode \(String(mode, radix: 8))). "
                    + "Run chmod 600 \(path), and consider whether the key may have leaked.")
        }
        do { return try KeyFile.decode(bytes) } catch {
            throw DataError(
                "Cannot use the key file \(path): \(error). Restore it, or move it away to "
                    + "start with a new identity.")
        }
    }
}

// MARK: sequences

/// Sequence numbers of signed records. They begin at the wall clock's milliseconds and grow more
/// slowly than the clock, so a restarted node's records are newer than its earlier ones. The file
/// `sequence` keeps that true if the clock is set back.
extension DataDirectory {
    /// How many sequence numbers for signed records are reserved on disk beyond the current one, to
    /// last until the next save. A node uses two a minute.
    private static let marginMilliseconds: UInt64 = 120_000

    /// The first sequence number for the signed records of a node that starts now: the wall clock's
    /// milliseconds, or higher if an earlier run reserved those numbers.
    public func firstSequence(wallMilliseconds: UInt64) -> UInt64 {
        let limit = 32
        guard let bytes = try? Files.read(file("sequence"), limit: limit),
            let noted = UInt64(String(decoding: bytes, as: UTF8.self)), noted < .max / 4
        else { return wallMilliseconds }
        return max(wallMilliseconds, noted + 1)
    }

    /// Saves on disk that the node's signed records have used sequence numbers up to this one, plus
    /// a margin, so that a restarted node continues above them.
    ///
    /// - Parameter isLast: Whether the node has stopped signing, and needs no margin. Quick
    ///   restarts would otherwise add up, and peers would take their own clocks for slow.
    public func noteSequence(_ sequence: UInt64, isLast: Bool = false) throws(DataError) {
        let text = String(sequence + (isLast ? 0 : Self.marginMilliseconds))
        do {
            try Files.write(Array(text.utf8), to: file("sequence"), mode: 0o600, isDurable: false)
        } catch {
            // A full disk must not stop the node: the clock alone makes later numbers higher.
            if !error.isOfFullDisk { throw DataError(error) }
        }
    }
}

// MARK: the running node

/// How to reach the running node of a data directory: the contents of `node.json`.
public struct RunningNode: Hashable, Sendable {
    public var address: PeerAddress
    public var processID: Int
    public var swarm: String
    public var id: NodeID
    /// The names of the models that the node serves, in the configured order.
    public var models: [String]
    /// Whether the node's owner chose its mesh by naming a peer, a swarm or an invite code, rather
    /// than leaving it to meet whoever is on the local network.
    public var hasChosenMesh = false

    public init(
        address: PeerAddress, processID: Int, swarm: String, id: NodeID, models: [String] = []
    ) {
        self.address = address
        self.processID = processID
        self.swarm = swarm
        self.id = id
        self.models = models
    }

    /// The running node's address, process ID, swarm and models as one line of JSON, for
    /// `node.json`. Other containers on this machine cannot reach the node over loopback, so the
    /// line also names its network namespace and an external address.
    public var json: String {
        let outside = reachableAddresses(of: address).filter { !$0.isLoopback }
        return "{\"address\":\(JSONText.quoted(address.description)),\"pid\":\(processID),"
            + "\"swarm\":\(JSONText.quoted(swarm)),\"id\":\(JSONText.quoted(id.description)),"
            + "\"models\":[\(models.map(JSONText.quoted).joined(separator: ","))],"
            + "\"chosenMesh\":\(hasChosenMesh),"
            + "\"network\":\(JSONText.quoted(Files.linkTarget(Self.networkLink) ?? "")),"
            + "\"outside\":\(JSONText.quoted(outside.first?.description ?? ""))}\n"
    }

    package init?(json bytes: [UInt8]) {
        guard let value = try? JSONValue(parsing: bytes),
            let bound = value["address"]?.string.flatMap({ PeerAddress($0) }),
            let processID = value["pid"]?.integer, let swarm = value["swarm"]?.string,
            let id = value["id"]?.string.flatMap({ Bytes32(hexadecimal: $0) })
        else { return nil }
        let network = value["network"]?.string ?? ""
        let isNear = network.isEmpty || network == Files.linkTarget(Self.networkLink)
        let outside = value["outside"]?.string.flatMap { PeerAddress($0) }
        self.init(
            address: isNear ? bound : outside ?? bound, processID: processID, swarm: swarm,
            id: NodeID(id), models: value["models"]?.array?.compactMap(\.string) ?? [])
        hasChosenMesh = value["chosenMesh"] == .bool(true)
    }

    /// The symbolic link whose target identifies this process's network namespace (namespaces(7)).
    private static let networkLink = "/proc/self/ns/net"
}

extension DataDirectory {
    /// Writes `node.json`, which tells other commands how to reach the running node. Only the
    /// holder of the data directory's lock may call this. If the disk is full, the node runs
    /// without the file, and other commands must be given its address.
    public func announce(_ node: RunningNode, holding lock: borrowing DataLock) throws(DataError) {
        do {
            try Files.write(Array(node.json.utf8), to: file("node.json"), isDurable: false)
        } catch {
            if !error.isOfFullDisk { throw DataError(error) }
        }
    }

    /// Removes `node.json` from the data directory, so that other commands no longer find a running
    /// node there.
    public func withdraw(holding lock: borrowing DataLock) {
        // A leftover file is recognized as stale, because no process holds the lock.
        try? Files.remove(file("node.json"))
    }

    /// How to reach the node that is running on this data directory, even in another container; nil
    /// if there is none.
    public func runningNode() -> RunningNode? {
        guard let bytes = try? Files.read(file("node.json"), limit: 4_096),
            let node = RunningNode(json: bytes), let lock = try? File(file("lock"), O_RDWR),
            lock.isLocked
        else { return nil }
        return node
    }
}

// MARK: the owner's pause and the day's traffic

extension DataDirectory {
    /// Saves a pause (`bored pause`) in the data directory, which stops its node from working for
    /// others whether it runs now or starts later.
    ///
    /// - Parameter end: seconds since 1970; nil for a pause until `resume`.
    public func pause(until end: UInt64?) throws(DataError) {
        let text = "until " + (end.map(String.init) ?? "resumed") + "\n"
        do { try Files.write(Array(text.utf8), to: file("pause")) } catch {
            // An empty file needs no disk space and also counts as a pause.
            if end == nil, (try? File(file("pause"), O_WRONLY | O_CREAT)) != nil { return }
            let hint = end == nil ? "" : " A pause without --for needs no disk space."
            throw DataError("Cannot save the pause: \(DataError(error))\(hint)")
        }
    }

    public func resume() throws(DataError) {
        do { try Files.remove(file("pause")) } catch {
            throw DataError("Cannot end the pause: \(error).")
        }
    }

    /// The owner's pause of the node (`bored pause`) that is in effect at this wall-clock time; nil
    /// if there is none. An unreadable pause file counts as an indefinite pause, since someone
    /// asked for one.
    public func pause(at wallSeconds: UInt64) -> Pause? {
        guard let bytes = try? Files.read(file("pause"), limit: 64) else {
            return Files.byteCount(file("pause")) == nil ? nil : .untilResumed
        }
        let words = String(decoding: bytes, as: UTF8.self).split { $0.isWhitespace }
        guard words.count == 2, words[0] == "until", let end = UInt64(words[1]) else {
            return .untilResumed
        }
        return end > wallSeconds
            ? .secondsLeft(Int(min(end - wallSeconds, 1 << 40))) : nil
    }

    /// The saved count of network bytes that the node sent and received on the given local day.
    package func traffic(onDay day: Int) -> UInt64 {
        guard let bytes = try? Files.read(file("traffic"), limit: 64) else { return 0 }
        let words = String(decoding: bytes, as: UTF8.self).split { $0.isWhitespace }
        guard words.count == 2, Int(words[0]) == day, let count = UInt64(words[1]) else { return 0 }
        return count
    }

    /// Saves the count of network bytes that the node has sent and received on the given local day.
    package func keep(traffic count: UInt64, onDay day: Int) throws(SystemError) {
        try Files.write(
            Array("\(day) \(count)\n".utf8), to: file("traffic"), mode: 0o600, isDurable: false)
    }
}
