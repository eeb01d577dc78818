import Glibc
public import JSON
import Platform
public import Primitives
public import Store

/// The file in the data directory through which a job reports its progress to a `JobList`.
///
/// A job locks `jobs/N.lock` for a free N, and writes `jobs/N.json`. The lock distinguishes a
/// running job from one that was killed, and reusing the numbers bounds the directory.
public final class JobStatusFile {
    private let lock: FileLock
    private let stem: String
    /// What a job's status says besides its progress, and that progress as it was last written.
    private var (fixed, latest) = (JSONLine(), JSONLine())
    private var isDetached = false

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
            for suffix in [".json", ".log", ".cancel"] { try? Files.remove(stem + suffix) }
            return
        }
        return nil
    }

    deinit { if !isDetached { try? Files.remove(stem + ".json") } }

    public var logPath: String { stem + ".log" }
    public var isCanceled: Bool { Files.byteCount(stem + ".cancel") != nil }

    /// Says which job this is. The status of a detached one outlasts it.
    public func describe(module: String, output: String, isDetached: Bool) {
        self.isDetached = isDetached
        fixed.add("module", module)
        fixed.add("output", output)
        fixed.add("isDetached", isDetached)
        fixed.add("processID", Int(getpid()))
    }

    public func end(exitCode: Int32) {
        latest.add("exitCode", Int(exitCode))
        write(latest)
    }

    /// Replaces a job's progress. Errors are ignored.
    ///
    /// - Parameter stall: Why the job is waiting, if it is.
    public func write(_ progress: RunProgress, _ map: JobMap, stall: String?, at now: Instant) {
        var line = fixed
        line.add("updatedAt", Int(SystemClock.wallSeconds()))
        if let stall { line.add("reason", stall) }
        line.add("taskCount", progress.taskCount)
        line.add("doneCount", progress.doneCount)
        line.add("resumedCount", progress.resumedCount)
        line.add("failedCount", progress.failedCount)
        line.add(
            "tasksPerMinute", raw: progress.rate(at: now).map { decimal($0 * 60, 3) } ?? "null")
        line.add("secondsLeft", raw: progress.secondsLeft(at: now).map { String($0) } ?? "null")
        line.add("tasksPerCell", map.tasksPerCell)
        line.add("cells", map.text)
        let workers = map.workers.map { worker in
            var object = JSONLine()
            object.add("name", worker.name)
            object.add("doneCount", worker.doneCount)
            return object
        }
        line.add("workers", workers)
        write(line)
    }

    public func write(_ line: JSONLine) {
        latest = line
        try? Files.write(Array(line.text.utf8), to: stem + ".json", mode: 0o600, isDurable: false)
    }
}
