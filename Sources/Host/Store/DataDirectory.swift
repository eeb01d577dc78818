import Glibc
public import Platform

/// The directory with everything that a node keeps between runs. `DataFile` lists its contents.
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
