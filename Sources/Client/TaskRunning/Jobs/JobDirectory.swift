import Glibc
import JSON
import Platform
public import Primitives
public import Trust
public import Workloads

/// The output directory of `bored job run`, which doubles as the journal for resuming: a task is
/// done once a file has its number as name.
///
/// A running job locks its `JobRecord`. Where that does not determine a result, `.keys` has a line
/// with the result's number and key. A result that no task has is kept under its key in `.earlier`.
public final class JobDirectory {
    static let keysName = "/.keys"
    private static let tableName = "/.tasks.jsonl"

    public let path: String
    /// The number of results that were set aside when the directory was opened.
    public let staleCount: Int
    private let job: JobPlan
    private let record: FileLock
    private let authorship: AuthorshipLog

    /// Opens or creates a job's output directory, and gives each result the number that its task
    /// has now. Throws if another run is using the directory, or if it is another job's.
    public init(_ path: String, for job: JobPlan) throws {
        let output = ResumableOutput(path: path, command: "bored job run")
        try output.makeDirectory()
        let isRecorded = Files.byteCount(path + "/" + JobRecord.name) != nil
        if !isRecorded { try JobRecord(in: path).check(job) }
        let lock = try output.lockDirectory(through: JobRecord.name)
        let resumption = try JobResumption(job, in: path)
        (self.path, self.job, staleCount) = (path, job, resumption.staleCount)
        record = lock
        authorship = AuthorshipLog(for: path)
        let isNew = !JobRecord(in: path).differences(from: job.identity).isEmpty
        do throws(SystemError) {
            if isRecorded { try setAside(resumption, dropsFailures: isNew || job.hasLists) }
            if isNew { try JobRecord.write(job.identity, to: record.file) }
            for (index, key) in resumption.restored {
                try move(places(of: "\(key)"), to: places(of: index))
            }
        } catch {
            throw OutputError(error, inDirectory: path)
        }
    }

    /// Frees the numbers whose tasks have changed, and only then records their new keys.
    private func setAside(_ resumption: JobResumption, dropsFailures: Bool) throws(SystemError) {
        for (index, key) in resumption.displaced {
            let name = key?.description ?? "\(index)-\(SystemClock.wallSeconds())"
            try move(places(of: index), to: places(of: name))
        }
        // A crash can leave a task's files without its standard output.
        var orphans: [Int] = []
        try? Self.forEachNumber(in: path, suffix: ".files") {
            if job.hasLists, !hasResult($0) { orphans.append($0) }
        }
        for index in orphans {
            try move(places(of: index), to: places(of: "\(index)-\(SystemClock.wallSeconds())"))
        }
        for folder in [errorDirectory, failedDirectory] where dropsFailures {
            try? Self.forEachResult(in: folder) {
                if !hasResult($0) { Files.removeAll("\(folder)/\($0)") }
            }
        }
        var (keys, table) = ([UInt8](), [UInt8]())
        for (index, key) in resumption.keys.sorted(by: { $0.key < $1.key }) {
            keys += "\(index) \(key)\n".utf8
            table += tableLine(of: index).utf8
        }
        for (name, bytes) in [(Self.keysName, keys), (Self.tableName, table)] {
            if bytes.isEmpty {
                Files.removeAll(path + name)
            } else {
                try Files.write(bytes, to: path + name)
            }
        }
    }

    /// The paths of a result's standard output, files and standard error.
    private func places(of index: Int) -> [String] {
        [file(index), files(index), "\(errorDirectory)/\(index)"]
    }

    private func places(of key: String) -> [String] {
        ["", ".files", ".stderr"].map { Self.earlier(in: path) + "/" + key + $0 }
    }

    /// Moves a result. Its standard output leaves first and arrives last, so that a crash leaves no
    /// task done without its files.
    private func move(_ sources: [String], to targets: [String]) throws(SystemError) {
        let moving = Self.earlier(in: path) + "/moving"
        for (source, target) in zip(
            sources + [moving], [moving] + targets.dropFirst() + [targets[0]])
        {
            Files.removeAll(target)
            guard Files.owner(of: source) != nil else { continue }
            try Files.makeDirectory(Files.parent(of: target))
            try Files.rename(source, to: target, isDurable: false)
        }
    }

    private func tableLine(of index: Int) -> String {
        let values = job.listedValues(of: index)
        var line = JSONLine()
        line.add("index", index)
        line.add("values", values)
        return values.isEmpty ? "" : line.text + "\n"
    }

    /// The directory with the results that no task has at present.
    public static func earlier(in path: String) -> String { path + "/.earlier" }

    public func file(_ index: Int) -> String { "\(path)/\(index)" }

    /// The directory with the files that a task has written.
    public func files(_ index: Int) -> String { file(index) + ".files" }

    /// The directory with the tasks' standard error. It is hidden, so that `DIR/*` is only results.
    public var errorDirectory: String { path + "/.stderr" }

    /// The directory with the standard output of the tasks that have failed.
    public var failedDirectory: String { path + "/.failed" }

    public func hasResult(_ index: Int) -> Bool { Files.owner(of: file(index)) != nil }

    /// Calls `body` with the number of each result in a job's output directory, in any order.
    public func forEachResult(_ body: (Int) -> Void) throws(OutputError) {
        try Self.forEachResult(in: path, body)
    }

    /// Writes a task's result under its number. Its standard output comes last, so that a crash
    /// leaves either the whole result or a task that is not done.
    public func save(
        _ result: WebAssemblyResult, as index: Int, key: Digest, from origin: Authorship
    ) throws(OutputError) {
        try authorship.add([job.needsKeys ? key.description : String(index)], origin)
        try saveMessages(of: result, as: index)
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
            let lines = [
                (Self.keysName, "\(index) \(key)\n"), (Self.tableName, tableLine(of: index)),
            ]
            for (name, line) in lines where job.needsKeys && !line.isEmpty {
                try File(path + name, O_WRONLY | O_CREAT | O_APPEND).append(line)
            }
        }
    }

    /// Deletes the results that a node computed unchecked before it was convicted, and any steps
    /// that followed them. Returns their number.
    public func recall(by convictions: Convictions) throws -> Int {
        let recalled = try authorship.recalled(by: convictions)
        guard !recalled.isEmpty else { return 0 }
        var indexes = Set(recalled.compactMap { Int($0) })
        if job.needsKeys {
            let keys = try JobResumption.readKeys(in: path)
            indexes = Set(keys.filter { recalled.contains($1.description) }.keys)
            for place in recalled.flatMap(places(of:)) { Files.removeAll(place) }
        }
        // The step itself may be gone, since only the latest state is needed.
        if job.isSequence, let first = indexes.min() {
            try forEachResult { if $0 > first { indexes.insert($0) } }
        }
        let stored = indexes.filter(hasResult)
        for place in stored.sorted(by: >).flatMap(places(of:)) { Files.removeAll(place) }
        return stored.count
    }

    /// Keeps the standard error of a task's latest run and, if that failed, its standard output.
    public func saveMessages(of result: WebAssemblyResult, as index: Int) throws(OutputError) {
        Files.removeAll("\(failedDirectory)/\(index)")
        if !result.failedOutput.isEmpty {
            try create("\(failedDirectory)/\(index)") { temporary throws(SystemError) in
                try Files.makeDirectory(failedDirectory)
                try Self.write(result.failedOutput[...], to: temporary)
            }
        }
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

    static func forEachResult(in path: String, _ body: (Int) -> Void) throws(OutputError) {
        try forEachNumber(in: path, suffix: "", body)
    }

    /// Reads a job's output directory one name at a time, because it may hold millions of results.
    private static func forEachNumber(in path: String, suffix: String, _ body: (Int) -> Void)
        throws(OutputError)
    {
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
            if let index = UInt32(name.dropLast(suffix.count)), String(index) + suffix == name {
                body(Int(index))
            }
        }
    }
}
