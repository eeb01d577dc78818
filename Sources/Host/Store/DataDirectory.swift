import Glibc
public import Platform

/// The directory with everything that a node keeps between runs.
///
///     key            secret keys, mode 0600, generated on the first start
///     sequence       an upper bound on the sequence numbers that earlier runs signed
///     peers          peer records, for rejoining the mesh
///     joined         the invite code that the node used to join its swarm
///     members-KEY    the member list of a household's fleet
///     spare-NAME     a second copy of a file that decides about access: see AccessFile
///     open           present if an upgrade has left the services open to anyone
///     fleet-nodes    the addresses at which an API server has reached its fleet
///     circle         the secret of the node's circle, outside a fleet
///     shared-models  the models that the circle has asked for, pinned or released
///     inventories    the models of the circle's other nodes, and deletions that await them
///     curated        with curated-node/ and curated-ledger/: see CuratedSwarmFiles
///     curator/       the keys and catalog of `bored curate`
///     phone-key      the API key of `bored page --share`, with phone-key.seal
///     node.json      how to reach the running node; absent if none runs
///     lock           locked by the running node
///     presence.sock  the running node's socket: see ControlSocket
///     pause          `until resumed`, or `until SECONDS` since 1970; absent if not paused
///     traffic        `DAY BYTES`: the local day since 1970, and the bytes sent and received in it
///     kv-cache/      see DiskCache
///     cache-key      the secret that encrypts this user's KV caches on all computers
///     models/        see ModelStore
///     prompters/     a directory with a key for each `bored prompt --as NAME`
public struct DataDirectory: Sendable {
    public let path: String
    let reservation: NumberedFolder.Reservation?
    /// Whether this is a user's default directory, whose models are pooled with those of the
    /// installed services.
    public private(set) var isDefault = false

    /// Opens the data directory that a user has named, or else their default one.
    public init(named path: String?, environment: (String) -> String?) throws(DataError) {
        try self.init(path ?? Self.defaultPath(environment: environment))
        isDefault = path == nil && environment("BORED_DATA")?.isEmpty != false
    }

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
