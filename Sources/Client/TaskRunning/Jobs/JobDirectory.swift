import Glibc
import JSON
import Platform
import Primitives
public import Workloads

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
        for name in ["/.stderr", "/.tasks.jsonl"] where isRecorded { Files.removeAll(path + name) }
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

    /// The directory with the files that a task has written.
    public func files(_ index: Int) -> String { file(index) + ".files" }

    /// The directory with the tasks' standard error. It is hidden, so that `DIR/*` is only results.
    public var errorDirectory: String { path + "/.stderr" }

    /// Whether a directory has results of a job that a release before the wasm-2 profile began.
    public static func isOfOlderRelease(_ path: String) -> Bool {
        let record = try? JSONValue(
            parsing: Files.read(path + "/" + recordName, limit: 4_096) ?? [])
        return ["each", "steps"].contains(record?["mode"]?.string)
            && (try? hasResults(in: path)) == true
    }

    public func hasResult(_ index: Int) -> Bool { Files.owner(of: file(index)) != nil }

    /// Calls `body` with the number of each result in a job's output directory, in any order.
    public func forEachResult(_ body: (Int) -> Void) throws(OutputError) {
        try Self.forEachResult(in: path, body)
    }

    /// Writes a task's result under its number. Its standard output comes last, so that a crash
    /// leaves either the whole result or a task that is not done.
    ///
    /// - Parameter values: The task's values, for the table of tasks. Empty to leave it out.
    public func save(_ result: WebAssemblyResult, as index: Int, values: [String])
        throws(OutputError)
    {
        try saveErrorOutput(of: result, as: index)
        Files.removeAll(files(index))
        if !result.files.entries.isEmpty {
            try create(files(index)) { temporary throws(SystemError) in
                // The directory is new and gets no links, so every valid path stays inside it.
                for entry in result.files.entries {
                    let target = temporary + "/" + entry.path
                    let end = target.utf8.lastIndex(of: UInt8(ascii: "/")) ?? target.endIndex
                    try Files.makeDirectory(String(decoding: target.utf8[..<end], as: UTF8.self))
                    if !entry.isDirectory { try Self.write(entry.bytes, to: target) }
                }
            }
        }
        try create(file(index)) { temporary throws(SystemError) in
            try Self.write(result.output, to: temporary)
            guard !values.isEmpty else { return }
            var line = JSONLine()
            line.add("index", index)
            line.add("values", values)
            try File(path + "/.tasks.jsonl", O_WRONLY | O_CREAT | O_APPEND).append(line.text + "\n")
        }
    }

    /// Keeps the standard error of a task's latest run.
    public func saveErrorOutput(of result: WebAssemblyResult, as index: Int) throws(OutputError) {
        let (target, lostCount) = ("\(errorDirectory)/\(index)", result.lostErrorByteCount)
        guard !result.errorOutput.isEmpty || lostCount > 0 else { return Files.removeAll(target) }
        let note = lostCount > 0 ? "(the first \(lostCount) bytes are left out)\n" : ""
        try create(target) { temporary throws(SystemError) in
            try Files.makeDirectory(errorDirectory)
            try Self.write(ArraySlice(note.utf8) + result.errorOutput, to: temporary)
        }
    }

    /// Makes a file or directory under a temporary name, and then renames it.
    private func create(_ target: String, with make: (String) throws(SystemError) -> Void)
        throws(OutputError)
    {
        let temporary = path + "/.bored-job.new"
        Files.removeAll(temporary)
        do throws(SystemError) {
            try make(temporary)
            try Files.rename(temporary, to: target, isDurable: false)
        } catch {
            Files.removeAll(temporary)
            throw OutputError(error, inDirectory: path)
        }
    }

    private static func write(_ bytes: ArraySlice<UInt8>, to path: String) throws(SystemError) {
        let new = try File(path, O_WRONLY | O_CREAT | O_EXCL)
        try new.write(Array(bytes), at: 0)
        try new.synchronize()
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
