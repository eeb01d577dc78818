import Glibc
public import JSON
import Platform
import Primitives
public import Store

/// The work that an entry of the `JobList` stands for.
public enum JobKind: String, Sendable {
    case program, batch, embedding, reranking, training
}

/// The file in the data directory through which a job reports its progress to a `JobList`.
///
/// A job locks `jobs/N.lock` for a free N, and writes `jobs/N.json`. The lock distinguishes a
/// running job from one that was killed, and reusing the numbers bounds the directory.
public final class JobStatusFile {
    private let lock: FileLock
    private let stem: String
    private var fields = JSONObject()
    private var progress = RunProgress(taskCount: 0, resumedCount: 0, at: .origin)
    private var nextWrite = Instant.origin

    static func stem(of id: Int, in directory: DataDirectory) -> String {
        directory.file("jobs/\(id - 1)")
    }

    /// Claims a status file for a job. Nil if all are taken or the data directory is not writable,
    /// which does not keep the job from running.
    public init?(in directory: DataDirectory) {
        try? Files.makeDirectory(directory.file("jobs"), mode: 0o700)
        // The record of an ended job goes only when no other place is free, and the oldest first.
        let jobs = JobList(in: directory)
        let ages = (1...Limits.shownJobCount).map {
            (jobs[$0]?.fields["updatedAt"]?.integer ?? 0, $0)
        }
        for (_, id) in ages.sorted(by: <) {
            let stem = Self.stem(of: id, in: directory)
            guard let file = try? File(stem + ".lock", O_RDWR | O_CREAT, mode: 0o600),
                let lock = FileLock(file)
            else { continue }
            self.lock = lock
            self.stem = stem
            for suffix in [".json", ".log", ".out", ".cancel"] { try? Files.remove(stem + suffix) }
            return
        }
        return nil
    }

    public var logPath: String { stem + ".log" }
    /// The place for the results of a detached job that would have printed them.
    public var printedPath: String { stem + ".out" }
    public var isCanceled: Bool { Files.byteCount(stem + ".cancel") != nil }

    /// Puts the job in the list, where it stays until this object goes. A detached one stays on.
    ///
    /// - Parameters:
    ///   - name: The module, model or input by which the user knows the job.
    ///   - output: Where its results go.
    public func describe(_ kind: JobKind, name: String, output: String, isDetached: Bool = false) {
        var line = JSONLine()
        line.add("kind", kind.rawValue)
        line.add("name", name)
        if kind == .program { line.add("module", name) }
        line.add("output", output)
        line.add("isDetached", isDetached)
        line.add("processID", Int(getpid()))
        write(line)
    }

    /// Notes a job's progress. It is cheap to call, because it writes only twice a second.
    ///
    /// - Parameters:
    ///   - stall: Why the job is waiting, if it is, as a clause that follows "because".
    ///   - isLast: Whether to write in any case, so that the final details are kept.
    ///   - details: More fields for the web UI. They replace common ones of the same name.
    public func update(
        _ progress: RunProgress, stall: String? = nil, isLast: Bool = false,
        details: () -> JSONLine = JSONLine.init
    ) {
        self.progress = progress
        guard isLast || SystemClock.now() >= nextWrite else { return }
        nextWrite = SystemClock.now() + .milliseconds(500)
        write(details(), stall: stall)
    }

    public func end(exitCode: Int32) {
        var line = JSONLine()
        line.add("exitCode", Int(exitCode))
        write(line)
    }

    /// Adds or replaces fields of a job's status. Errors are ignored.
    public func write(_ details: JSONLine, stall: String? = nil) {
        let now = SystemClock.now()
        var line = JSONLine()
        line.add("updatedAt", Int(SystemClock.wallSeconds()))
        line.add("taskCount", progress.taskCount)
        line.add("doneCount", progress.doneCount)
        line.add("resumedCount", progress.resumedCount)
        line.add("failedCount", progress.failedCount)
        line.add(
            "tasksPerMinute", raw: progress.rate(at: now).map { decimal($0 * 60, 3) } ?? "null")
        line.add("secondsLeft", raw: progress.secondsLeft(at: now).map { String($0) } ?? "null")
        for part in [line, details] {
            guard let object = try? JSONValue(parsing: Array(part.text.utf8)).object else { return }
            for (key, value) in zip(object.keys, object.values) { fields.set(value, for: key) }
        }
        var all = fields
        if let stall { all.set(.string(stall), for: "reason") }
        try? Files.write(
            Array(JSONText.of(.object(all)).utf8), to: stem + ".json", mode: 0o600, isDurable: false
        )
    }
}
