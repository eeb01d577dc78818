import Database
import Glibc
import Identity
import Platform
import Primitives
import Statements
import Store
import Trust
import Wire

/// The file that is written last, and marks a directory as a complete `FleetBackup`.
///
/// It has a line with each file's name and checksum, and then one with each name alone. The
/// first 0.2.0 reads and writes only the latter.
enum BackupManifest {
    static let name = "bored-backup"

    static func write(_ names: [String], in folder: String) throws {
        let lines = try names.map { try checksumLine(of: $0, in: folder) } + names
        try Files.write(lines.flatMap { "\($0)\n".utf8 }, to: folder + "/" + name)
    }

    /// Returns which of the known files a backup has, and throws unless they are intact.
    static func verify(_ folder: String, knowing known: [String]) throws -> [String] {
        guard let text = Files.text(folder + "/" + name) else {
            throw DataError(
                "Cannot read a backup in \(folder). Give a directory from bored fleet backup.")
        }
        let lines = text.split(whereSeparator: \.isNewline).map(String.init)
        let (names, sums) = (known.filter(lines.contains), lines.filter { $0.contains(" ") })
        func isIntact(_ name: String) throws -> Bool {
            guard Files.byteCount(folder + "/" + name) != nil else { return false }
            let line = try checksumLine(of: name, in: folder)
            return sums.isEmpty ? isWellFormed(name, in: folder) : sums.contains(line)
        }
        let isWhole = !names.isEmpty && lines.count >= 2 * sums.count
        guard let damaged = try isWhole ? names.first(where: { try !isIntact($0) }) : name
        else { return names }
        throw DataError(
            "\(folder)/\(damaged) is incomplete or damaged, so nothing was restored. Copy the "
                + "backup again, or use an earlier one.")
    }

    /// Whether a file that can't be made anew has its format.
    static func isWellFormed(_ name: String, in folder: String) -> Bool {
        let path = folder + "/" + name
        func bytes() throws -> [UInt8] {
            try FileBytes.read(path, limit: Limits.fleetFileByteCount)
        }
        return switch name {
        case "fleet/roster": (try? DataDirectory.roster(in: folder)) != nil
        case "fleet/owners": (try? Ownership(decoding: bytes())) != nil
        case "convictions": (try? Convictions(decoding: bytes())) != nil
        case "policy": (try? SignedPolicy(decoding: bytes())) != nil
        default: !name.hasSuffix(".db") || Database.isIntact(path)
        }
    }

    /// The checksum chains SHA-256 over blocks of 1 MiB.
    private static func checksumLine(of name: String, in folder: String) throws -> String {
        let file = try File(folder + "/" + name, O_RDONLY)
        var (sum, offset) = (SHA256.hash(Array(name.utf8)), 0)
        while case let bytes = try file.read(at: offset, count: 1 << 20), !bytes.isEmpty {
            (sum, offset) = (SHA256.hash(sum + bytes), offset + bytes.count)
        }
        return "\(name) \(hexadecimal(sum))"
    }
}
