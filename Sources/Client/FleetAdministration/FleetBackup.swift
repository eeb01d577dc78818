import Customers
import Database
import Discovery
import Glibc
import Identity
import Platform
import Policies
import Primitives
import Runtime
import Statements
public import Store

/// A directory with copies of all that a fleet can't replace in one data directory: keys, members,
/// policies, books, API keys and the ledger.
public struct FleetBackup {
    /// Runs a step on the data directory, as the user who owns it. Another user may own the backup.
    public typealias Access = ((DataDirectory) throws -> Void) throws -> Void

    private static let databases = DataFile.all.filter { $0.backup == .database }.map(\.name)
    private static let names =
        databases
        + DataFile.all.filter { [.secret, .readable].contains($0.backup) }.map(\.name)
        .filter { !isMemberList($0) }

    /// The fixed names, and those of the member lists in a directory.
    private static func names(in folder: String) -> [String] {
        names + Files.list(folder).filter(isMemberList).sorted()
    }

    private static func isMemberList(_ name: String) -> Bool {
        name.hasPrefix("members-") && !name.contains(".")
    }

    /// The files that other users on the computer may read.
    private static let publicNames = DataFile.all.filter { $0.backup == .readable }.map(\.name)

    /// An open file, which stays readable whichever user the process acts as.
    private final class Source {
        let file: File

        init(_ path: String) throws(SystemError) { file = try File(path, O_RDONLY) }

        func copy(to path: String, mode: mode_t) throws(SystemError) {
            try Files.makeDirectory(Files.parent(of: path), mode: 0o700)
            var copy = try NewFile(at: path + ".new", mode: mode, isDurable: true)
            var offset = 0
            while case let bytes = try file.read(at: offset, count: 1 << 20), !bytes.isEmpty {
                try copy.append(bytes)
                offset += bytes.count
            }
            try copy.name(path)
        }
    }

    private let path: String

    public init(at path: String) {
        self.path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
    }

    private static func isBackup(_ path: String) -> Bool {
        Files.byteCount(path + "/" + BackupManifest.name) != nil
    }

    /// Writes the backup while nodes and servers run, and returns the names of its files. An
    /// earlier backup is replaced once the new one is complete.
    public func write(from access: Access) throws -> [String] {
        guard
            Self.isBackup(path) || Files.permissions(path) == nil
                || Files.isDirectory(path) && Files.list(path).isEmpty
        else {
            throw DataError("\(path) exists and is not an earlier backup. Choose another name.")
        }
        var sources: [(name: String, source: Source)] = []
        try access { directory in
            // This also recovers the usage of an API server that was killed.
            _ = try CustomerStore.existing(in: directory.path)
            _ = try directory.owners(of: [])
            for name in Self.names(in: directory.path)
            where Files.byteCount(directory.file(name)) != nil {
                guard BackupManifest.isWellFormed(name, in: directory.path) else {
                    throw DataError(
                        "\(directory.file(name)) is damaged or can't be read, so nothing was "
                            + "saved. Check its permissions, or restore an earlier backup.")
                }
                guard Self.databases.contains(name) else {
                    sources.append((name, try Source(directory.file(name))))
                    continue
                }
                let copy = directory.file("\(name).\(getpid()).copy")
                defer { try? Files.remove(copy) }
                try Files.write([], to: copy, mode: 0o600, isDurable: false)
                try Database.copy(directory.file(name), to: copy)
                sources.append((name, try Source(copy)))
            }
            guard
                sources.contains(where: {
                    ["fleet/roster", "joined", "api-keys.db"].contains($0.name)
                })
            else {
                throw DataError(
                    "\(directory.path) has no fleet to back up. Pass its --data or --service.")
            }
        }
        let (partial, old) = (path + ".partial", path + ".old")
        for leftover in [partial, old] where Files.list(leftover).allSatisfy(Self.isOwn) {
            Files.removeAll(leftover)
        }
        try Files.makeDirectory(partial, mode: 0o700)
        for (name, source) in sources { try source.copy(to: partial + "/" + name, mode: 0o600) }
        try BackupManifest.write(sources.map(\.name), in: partial)
        guard Self.isBackup(path) else {
            try Files.rename(partial, to: path)
            return sources.map(\.name)
        }
        if let loss = loss(ifReplacedBy: partial) {
            Files.removeAll(partial)
            throw DataError("\(path) has \(loss). Choose another name.")
        }
        try Files.rename(path, to: old)
        try Files.rename(partial, to: path)
        Files.removeAll(old)
        return sources.map(\.name)
    }

    /// What the earlier backup has that a new one does not supersede, if anything.
    private func loss(ifReplacedBy new: String) -> String? {
        guard Files.list(path).allSatisfy(Self.isOwn) else {
            return "other files besides its backup"
        }
        func keys(in folder: String) -> [[UInt8]?] {
            [
                try? FileBytes.read(folder + "/key"),
                try? DataDirectory.roster(in: folder)?.keys.signingKey.bytes,
            ]
        }
        guard zip(keys(in: path), keys(in: new)).allSatisfy({ $0 == nil || $0 == $1 }) else {
            return "the keys of another data directory"
        }
        for name in Self.databases + ["fleet/owners"]
        where Files.byteCount("\(path)/\(name)") != nil {
            guard Files.byteCount("\(new)/\(name)") != nil else {
                return "\(name), which this data directory lacks"
            }
            if Self.databases.contains(name), let old = Database.lineage(of: "\(path)/\(name)"),
                old != Database.lineage(of: "\(new)/\(name)")
            {
                return "an earlier \(name), whose records this data directory may have lost"
            }
        }
        return nil
    }

    private static func isOwn(_ name: String) -> Bool {
        (names + [BackupManifest.name, "fleet"]).contains { name == $0 || name == $0 + ".new" }
            || name.hasPrefix("members-")
    }

    /// Copies the backup into a data directory. Returns the names of its files, and the directory
    /// to which it has moved those that it replaced.
    ///
    /// - Parameter replaces: Whether the data directory may already have a fleet's key or
    ///   databases.
    public func restore(to access: Access, replaces: Bool, at seconds: UInt64) throws -> (
        names: [String], replaced: String?
    ) {
        let names = try BackupManifest.verify(path, knowing: Self.names(in: path))
        let sources = try names.map { try Source(path + "/" + $0) }
        var replaced: String?
        try access { directory in
            let lock = try directory.lock(
                otherwise: "A node is running in \(directory.path). Stop it first.")
            // These would contradict the restored files.
            let companions =
                Self.databases.map { $0 + "-journal" } + ["api-keys.seal"]
                + Self.names.map { AccessFile.sparePrefix + $0 }
            let present = (Self.names + companions).filter {
                Files.byteCount(directory.file($0)) != nil
            }
            if !replaces,
                let name = present.first(where: (Self.databases + ["fleet/roster"]).contains)
            {
                throw DataError(
                    "\(directory.file(name)) exists, and may be newer than the backup. To move it "
                        + "aside, stop any bored serve and pass --force.")
            }
            // An earlier restore may have used this second, or the clock may have been set back.
            var number = seconds
            while Files.isDirectory(directory.file("replaced-\(number)")) { number += 1 }
            let aside = directory.file("replaced-\(number)")
            for name in present {
                try Files.makeDirectory(aside + "/fleet", mode: 0o700)
                try Files.rename(directory.file(name), to: aside + "/" + name)
                replaced = aside
            }
            for (name, source) in zip(names, sources) where !Self.isMemberList(name) {
                try source.copy(
                    to: directory.file(name), mode: Self.publicNames.contains(name) ? 0o644 : 0o600)
            }
            try Files.remove(directory.trace(of: "owners"))
            if try directory.owners(of: []) != Ownership() {
                try directory.leaveTrace(of: "owners")
            }
            try keepRevocations(
                in: aside, adding: Dictionary(uniqueKeysWithValues: zip(names, sources)),
                to: directory)
            if let roster = try directory.roster() {
                try directory.keep(
                    DataDirectory.policies(of: roster.fleet, in: aside).all, of: roster.fleet)
                if DataDirectory.policies(of: roster.fleet, in: directory.path).terms != nil {
                    try directory.books(of: roster).noteRestored(
                        on: CalendarDay(unixSeconds: seconds))
                }
            }
            _ = consume lock
        }
        return (names, replaced)
    }

    /// Keeps in force the revocations that a restore has moved aside, and merges the backup's
    /// member list into the present one.
    private func keepRevocations(
        in aside: String, adding files: [String: Source], to directory: DataDirectory
    ) throws {
        let code = directory.invitation
        try directory.keep(DataDirectory.revocations(in: aside), of: code?.swarm.fleet)
        guard let fleet = code?.swarm.fleet, let member = directory.memberID,
            let source = files[AccessFile(.members(fleet), in: path).name],
            let list = MemberList(file: try source.file.read(at: 0, count: source.file.byteCount))
        else { return }
        try directory.keep(list, of: fleet, as: member)
    }
}
