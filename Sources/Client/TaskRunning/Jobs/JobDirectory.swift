import Glibc
import JSON
import Platform
import Primitives

/// The output directory of `bored job run`, which doubles as the journal for resuming: a task is
/// done once a file has its number as name.
///
/// The hidden file `.bored-job` records whose results these are, and a running job locks it.
final class JobDirectory {
    let path: String
    private let record: FileLock

    /// Opens or creates a job's output directory. Throws if another run is using it, or if it has
    /// numbered files that are not this job's results.
    init(_ path: String, for job: JobPlan) throws(CommandError) {
        self.path = path
        let recordPath = path + "/.bored-job"
        let foreign = CommandError(
            "\(path) has files with numbers as names that are not a job's results. Use a "
                + "different --output.")
        guard Files.byteCount(path) == nil else {
            throw CommandError("\(path) is a file, but --output takes a directory.")
        }
        do throws(SystemError) { try Files.makeDirectory(path) } catch {
            throw .cannotWrite(error, in: path)
        }
        if Files.byteCount(recordPath) == nil, try Self.hasResults(in: path) { throw foreign }
        let lock: FileLock?
        do throws(SystemError) {
            lock = FileLock(try File(recordPath, O_RDWR | O_CREAT | O_NOFOLLOW))
        } catch {
            throw .cannotWrite(error, in: path)
        }
        guard let lock else {
            throw CommandError(
                "Another bored job run is writing to \(path). Wait for it to finish, or use a "
                    + "different --output.")
        }
        record = lock
        let saved = try? JSONValue(parsing: record.file.read(at: 0, count: 4_096))
        let identity = job.identity
        let changed = identity.filter { saved?[$0.field]?.string != $0.value }.map(\.field)
        guard !changed.isEmpty else { return }
        guard try !Self.hasResults(in: path) else {
            guard saved != nil else { throw foreign }
            throw CommandError(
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
            throw .cannotWrite(error, in: path)
        }
        try? record.file.synchronize()
    }

    func file(_ index: Int) -> String { "\(path)/\(index)" }

    func hasResult(_ index: Int) -> Bool { Files.owner(of: file(index)) != nil }

    /// Calls `body` with the number of each result in a job's output directory, in any order.
    func forEachResult(_ body: (Int) -> Void) throws(CommandError) {
        try Self.forEachResult(in: path, body)
    }

    /// Writes a task's output under its number. A crash leaves either all of it or no such file.
    func save(_ output: [UInt8], as index: Int) throws(CommandError) {
        let temporary = path + "/.bored-job.new"
        do throws(SystemError) {
            try Files.remove(temporary)
            let new = try File(temporary, O_WRONLY | O_CREAT | O_EXCL)
            try new.write(output, at: 0)
            try new.synchronize()
            try Files.rename(temporary, to: file(index), isDurable: false)
        } catch {
            try? Files.remove(temporary)
            throw .cannotWrite(error, in: path)
        }
    }

    private static func hasResults(in path: String) throws(CommandError) -> Bool {
        var isFound = false
        try forEachResult(in: path) { _ in isFound = true }
        return isFound
    }

    /// Reads a job's output directory one name at a time, because it may hold millions of results.
    private static func forEachResult(in path: String, _ body: (Int) -> Void) throws(CommandError) {
        guard let directory = unsafe opendir(path) else {
            let reason = SystemError(code: errno, call: "opendir").reason
            throw CommandError("Cannot read the directory \(path): \(reason).")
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

extension CommandError {
    /// The error for an output directory that a resumable command can't write to.
    static func cannotWrite(_ error: SystemError, in path: String) -> CommandError {
        guard error.isOfFullDisk else {
            return CommandError("Cannot write to \(path): \(error.reason).")
        }
        return CommandError(
            "The disk that holds \(path) is full. Free up some space, and run the same command to "
                + "resume.")
    }
}
