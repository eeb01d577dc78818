import Glibc
public import JSON
import Platform
public import Primitives
public import Store

/// The file in the data directory through which a running job reports its progress to the web UI.
///
/// A job locks `jobs/N.lock` for the first free N, and writes `jobs/N.json`. The lock distinguishes
/// a running job from one that was killed, and reusing the numbers bounds the directory.
public final class JobStatusFile {
    private let lock: FileLock
    private let path: String

    /// Claims a status file for a job. Nil if all are taken or the data directory is not writable,
    /// which does not keep the job from running.
    public init?(in directory: DataDirectory) {
        try? Files.makeDirectory(directory.file("jobs"), mode: 0o700)
        for slot in 0..<Limits.shownJobCount {
            let stem = directory.file("jobs/\(slot)")
            guard let file = try? File(stem + ".lock", O_RDWR | O_CREAT, mode: 0o600),
                let lock = FileLock(file)
            else { continue }
            self.lock = lock
            path = stem + ".json"
            try? Files.remove(path)
            return
        }
        return nil
    }

    deinit { try? Files.remove(path) }

    /// Replaces the progress that the web UI shows for a running job. Errors are ignored.
    public func write(
        module: String, output: String, _ progress: RunProgress, _ map: JobMap, at now: Instant
    ) {
        var line = JSONLine()
        line.add("module", module)
        line.add("output", output)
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
        try? Files.write(Array(line.text.utf8), to: path, mode: 0o600, isDurable: false)
    }

    /// The progress of the jobs that run with a data directory, as the JSON of `GET /mesh/jobs`.
    public static func report(in directory: DataDirectory) -> String {
        let jobs = (0..<Limits.shownJobCount).compactMap { slot -> String? in
            let stem = directory.file("jobs/\(slot)")
            guard let bytes = try? Files.read(stem + ".json", limit: Limits.jobStatusByteCount),
                (try? JSONValue(parsing: bytes))?.object != nil,
                (try? File(stem + ".lock", O_RDWR).isLocked) == true
            else { return nil }
            return String(decoding: bytes, as: UTF8.self)
        }
        return "{\"jobs\":[\(jobs.joined(separator: ","))]}"
    }
}
