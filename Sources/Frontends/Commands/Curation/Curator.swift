import Discovery
import Identity
import Platform
import Policies
import Primitives
import Store
import Wire

/// A curator's keys and last catalog, in the directory `curator`.
///
///     key          the first key, which names the swarm
///     key-KEY/key  a key that has replaced it
///     policy       the newest catalog that was signed or seen here
///     joined       the code, for its addresses
///     node         the ID of the local node that was last known to have the newest catalog
struct Curator {
    let directory: DataDirectory
    private let first: NodeKeys
    private(set) var policy: SignedPolicy?
    private(set) var catalog = CuratedCatalog()

    /// Throws if the directory has no key, unless there is no sign of an earlier one. It creates
    /// nothing, because a backup that is then moved to that path would end up inside.
    ///
    /// - Parameter joined: The curated swarm that this computer is in.
    static func checkKey(in path: String, joined: Swarm?, mayFound: Bool) throws {
        guard Files.byteCount(path + "/key") == nil else { return }
        guard joined == nil else { throw foreignSwarm(path) }
        guard Files.byteCount(path + "/policy") == nil else {
            throw CommandError(
                "The swarm's key is missing from \(path). \(restoreAdvice). To start another "
                    + "swarm, move the directory away.")
        }
        guard mayFound else { throw noCatalog }
    }

    /// Creates a key if there is none, so `checkKey` comes first.
    init(in directory: DataDirectory, joined: Swarm?) throws {
        (self.directory, first) = (directory, try directory.keys())
        guard joined ?? .curated(swarm) == .curated(swarm) else {
            throw Self.foreignSwarm(directory.path)
        }
        try catchUp(with: DataDirectory.policy(of: swarm.signer, in: directory.path))
    }

    private static let restoreAdvice =
        "If you are its curator, restore that directory from your backup"

    private static func foreignSwarm(_ path: String) -> CommandError {
        CommandError(
            "This computer is in a curated swarm whose key is not in \(path). \(restoreAdvice), "
                + "and run this without sudo. To start another swarm, run bored leave.")
    }

    static var noCatalog: UsageError {
        UsageError("bored curate needs a repository. See bored curate --help.")
    }

    var swarm: CuratedSwarm { CuratedSwarm(curator: first.signingKey) }

    /// Takes a catalog if nodes would prefer it to the known one, and returns whether it did.
    @discardableResult
    mutating func catchUp(with other: SignedPolicy?) throws -> Bool {
        guard let other, PolicyVersion(of: other) > PolicyVersion(of: policy),
            catalog.accepts(other, in: swarm)
        else { return false }
        guard let read = try? CuratedCatalog(in: other) else {
            throw CommandError("This version can't read the swarm's catalog. Update BoredMesh.")
        }
        (policy, catalog) = (other, read)
        return true
    }

    /// The key that signs the next catalog.
    func currentKeys() throws -> NodeKeys {
        guard let key = catalog.keys.current else { return first }
        guard Files.byteCount(folder(of: key) + "/key") != nil else {
            throw CommandError(
                "The swarm's key has been replaced, and the new one is not in \(directory.path). "
                    + "Restore a later backup. If you didn't replace it, it was stolen: start "
                    + "another swarm.")
        }
        return try DataDirectory(folder(of: key)).keys()
    }

    /// Signs a catalog unless it is the known one, and saves the result.
    mutating func sign(_ draft: CuratedCatalog, replacingKey: Bool) throws -> SignedPolicy {
        if let policy, draft == catalog, !replacingKey {
            try directory.keep(policy)
            return policy
        }
        var (draft, keys) = (draft, try currentKeys())
        guard policy?.sequence != .max, !replacingKey || draft.keys.count < CuratorKeys.countLimit
        else {
            let cause =
                policy?.sequence == .max
                ? "The catalog has the highest possible number"
                : "A key can be replaced only \(CuratorKeys.countLimit) times"
            throw CommandError("\(cause). Start another swarm.")
        }
        if replacingKey {
            let new = try makeKeys()
            draft.keys.replace(keys, with: new.signingKey)
            keys = new
        }
        // The clock keeps a catalog newer than those that --force has passed over.
        let sequence = max((policy?.sequence ?? 0) + 1, SystemClock.wallSeconds())
        let signed = draft.signed(sequence: sequence, by: first, and: keys)
        guard signed.encoded.count <= SignedPolicy.byteCountLimit else {
            throw CommandError("The catalog is larger than 64 KiB. Name fewer models.")
        }
        try directory.keep(signed)
        (policy, catalog) = (signed, draft)
        return signed
    }

    private func folder(of key: PublicKey) -> String { directory.file("key-\(key)") }

    private func makeKeys() throws -> NodeKeys {
        // A key that an interrupted command has left may be in a leaked backup.
        let scratch = directory.file("key-next")
        Files.removeAll(scratch)
        let keys = try DataDirectory(scratch).keys(puzzleBitCount: 0)
        try Files.rename(scratch, to: folder(of: keys.signingKey))
        return keys
    }

    // MARK: the local node

    /// Whether a node is known to have followed the swarm, or nil if nothing is recorded. A node
    /// from a backup or on a new computer has a new ID.
    func hasFollowed(_ node: NodeID) -> Bool? {
        Files.text(directory.file("node")).map { $0 == node.description }
    }

    func note(follower: NodeID?) throws {
        try Files.write(
            Array("\(follower?.description ?? "none")\n".utf8), to: directory.file("node"))
    }
}
