import Glibc
import JSON
import Platform
import Primitives

/// The output directory of `bored job run`, which doubles as the journal for resuming: a task is
/// done once a file has its number as name.
///
/// The hidden file `.bored-job` records whose results these are, and a running job locks it.
public final class JobDirectory {
    private static let recordName = ".bored-job"

    public let path: String
    private let record: FileLock

    /// Opens or creates a job's output directory. Throws if another run is using it, or if it has
    /// numbered files that are not this job's results.
    ///
    /// - Parameter identity: What determines the job's results.
    public init(_ path: String, identity: [(field: String, value: String)]) throws(OutputError) {
        self.path = path
        let foreign = OutputError.unusable(
            "\(path) has files with numbers as names that are not a job's results. Use a "
                + "different --output.")
        let output = ResumableOutput(path: path, command: "bored job run")
        try output.makeDirectory()
        let isRecorded = Files.byteCount(path + "/" + Self.recordName) != nil
        if !isRecorded, try Self.hasResults(in: path) { throw foreign }
        record = try output.lockDirectory(through: Self.recordName)
        let saved = try? JSONValue(parsing: record.file.read(at: 0, count: 4_096))
        let changed = identity.filter { saved?[$0.field]?.string != $0.value }.map(\.field)
        guard !changed.isEmpty else { return }
        guard try !Self.hasResults(in: path) else {
            guard saved != nil else { throw foreign }
            throw OutputError.unusable(
                "\(path) holds the results of another job (different "
                    + "\(changed.joined(separator: ", "))). Use a different --output, or delete "
                    + "those results.")
        }
        // A record that a crash cuts short does no harm, because there are no results yet.
        var line = JSONLine()
        for (field, value) in identity { line.add(field, value) }
        do throws(SystemError) {
            try record.file.resize(0)
            try record.file.append(line.text + "\n")
        } catch {
            throw OutputError(error, inDirectory: path)
        }
        try? record.file.synchronize()
    }

    public func file(_ index: Int) -> String { "\(path)/\(index)" }

    public func hasResult(_ index: Int) -> Bool { Files.owner(of: file(index)) != nil }

    /// Calls `body` with the number of each result in a job's output directory, in any order.
    public func forEachResult(_ body: (Int) -> Void) throws(OutputError) {
        try Self.forEachResult(in: path, body)
    }

    /// Writes a task's output under its number. A crash leaves either all of it or no such file.
    public func save(_ output: [UInt8], as index: Int) throws(OutputError) {
        let temporary = path + "/.bored-job.new"
        do throws(SystemError) {
            try Files.remove(temporary)
            let new = try File(temporary, O_WRONLY | O_CREAT | O_EXCL)
            try new.write(output, at: 0)
            try new.synchronize()
            try Files.rename(temporary, to: file(index), isDurable: false)
        } catch {
            try? Files.remove(temporary)
            throw OutputError(error, inDirectory: path)
        }
    }

    private static func hasResults(in path: String) throws(OutputError) -> Bool {
        var isFound = false
        try forEachResult(in: path) { _ in isFound = true }
        return isFound
    }

    /// Reads a job's output directory one name at a time, because it may hold millions of results.
    private static func forEachResult(in path: String, _ body: (Int) -> Void) throws(OutputError) {
        guard let directory = unsafe opendir(path) else {
            let reason = SystemError(code: errno, call: "opendir").reason
            throw OutputError.unusable("Cannot read the directory \(path): \(reason).")
        }
        // The directory is open until the end of this function, and each name is copied at once.
        defer { unsafe closedir(directory) }
        while let entry = unsafe readdir(directory) {
            let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) { tuple in
                unsafe tuple.withMemoryRebound(to: CChar.self, capacity: 256) { text in
                    unsafe String(cString: text)
                }
            }
            if let index = UInt32(name), String(index) == name { body(Int(index)) }
        }
    }
}
