import Glibc
import Platform
import Primitives

/// The output directory of `bored fleet statement`. Files are written to a hidden directory in it
/// and moved into place when all are complete, the CSV files last.
final class StatementFolder {
    /// The file with the record of a closed month.
    static let record = "month.record"
    private static let suffix = ".statement"

    private let path: String
    private let staging: String
    private let lock: FileLock

    /// Creates and locks the output directory for a month's statements.
    init(_ path: String) throws(DataError) {
        let taken: FileLock?
        do {
            try Files.makeDirectory(path, mode: 0o700)
            taken = FileLock(try File(path, O_RDONLY | O_DIRECTORY))
        } catch { throw DataError(writing: path, error) }
        guard let taken else {
            throw DataError("Another command is writing statements to \(path). Try again later.")
        }
        (self.path, staging) = (path, path + "/.partial-statements")
        lock = taken
        discard()
        do { try Files.makeDirectory(staging, mode: 0o700) } catch {
            throw DataError(writing: path, error)
        }
    }

    deinit { discard() }

    /// The path of a fleet member's statement, relative to the output directory.
    static func file(of member: NodeID) -> String { "statements/\(member)\(suffix)" }

    /// Writes a member's signed statement. It is not synced, because a sync for each of 100,000
    /// members takes minutes, and the signature reveals any damage.
    func add(_ bytes: [UInt8], for member: NodeID) throws(DataError) {
        do {
            try File("\(staging)/\(member)\(Self.suffix)", O_WRONLY | O_CREAT | O_EXCL)
                .write(bytes, at: 0)
        } catch { throw DataError(writing: path, error) }
    }

    func add(record bytes: [UInt8]) throws(DataError) {
        do { try Files.write(bytes, to: staging + "/" + Self.record) } catch {
            throw DataError(writing: path, error)
        }
    }

    /// The paths of the members' statements in an output directory.
    static func statements(in path: String) -> [String] {
        Files.list(path + "/statements").filter(isStatement).map { "\(path)/statements/\($0)" }
    }

    /// Writes a CSV file. It starts with a byte order mark, without which
    /// Excel does not read UTF-8.
    func add(_ rows: [String], as name: String) throws(DataError) {
        let text = "\u{FEFF}" + rows.joined(separator: "\r\n") + "\r\n"
        do { try Files.write(Array(text.utf8), to: staging + "/" + name) } catch {
            throw DataError(writing: path, error)
        }
    }

    private static var tables: [String] { [record] + StatementTables.File.allCases.map(\.name) }

    /// Moves the final statement that the directory holds into a subdirectory named for its month.
    func setAside(_ month: BillingMonth) throws(DataError) {
        do throws(SystemError) {
            try Files.makeDirectory("\(path)/\(month)/statements", mode: 0o700)
            let statements = Files.list(path + "/statements").filter(Self.isStatement)
            // The record goes last, so that a second attempt moves the rest.
            for name in statements.map({ "statements/" + $0 }) + Self.tables.reversed()
            where Files.byteCount("\(path)/\(name)") != nil {
                try Files.rename(
                    "\(path)/\(name)", to: "\(path)/\(month)/\(name)",
                    isDurable: name == Self.record)
            }
        } catch { throw DataError(writing: path, error) }
    }

    /// Replaces the CSV files and statements of an earlier run with the new ones.
    func publish() throws(DataError) {
        let (tables, folder) = (Self.tables, path + "/statements")
        do throws(SystemError) {
            try Files.makeDirectory(folder)
            for name in tables { try Files.remove(path + "/" + name) }
            for name in Files.list(folder) where Self.isStatement(name) {
                try Files.remove(folder + "/" + name)
            }
            for name in Files.list(staging) where Self.isStatement(name) {
                try Files.rename(staging + "/" + name, to: folder + "/" + name, isDurable: false)
            }
            for name in tables where Files.byteCount(staging + "/" + name) != nil {
                try Files.rename(staging + "/" + name, to: path + "/" + name)
            }
        } catch { throw DataError(writing: path, error) }
    }

    private static func isStatement(_ name: String) -> Bool {
        name.hasSuffix(suffix) && Bytes32(hexadecimal: name.dropLast(suffix.count)) != nil
    }

    private func discard() {
        for name in Files.list(staging) { try? Files.remove(staging + "/" + name) }
        // The C string is valid for the duration of the call.
        _ = unsafe rmdir(staging)
    }
}
