import Glibc
public import JSON
import Platform
import Primitives
public import Store

/// The jobs and training runs of a data directory, as their `JobStatusFile`s describe them.
public struct JobList {
    public struct Entry {
        /// A running job has a number that no other has. It is reused some time after the job.
        public let id: Int
        public let fields: JSONValue
        public let isRunning: Bool
        /// The file with the messages of a detached job.
        public let logPath: String
        fileprivate let cancelPath: String

        public var isTraining: Bool { fields["kind"]?.string == "training" }
        public var isDetached: Bool { fields["isDetached"]?.bool == true }

        /// `running`, `waiting`, `done`, `failed`, `canceled` or `interrupted`.
        public var state: String {
            guard !isRunning else { return fields["reason"]?.string == nil ? "running" : "waiting" }
            guard exitCode == 130 else { return exitCode == 0 ? "done" : "failed" }
            return Files.byteCount(cancelPath) == nil ? "interrupted" : "canceled"
        }

        /// A job that was killed has left none, and counts as interrupted.
        public var exitCode: Int { fields["exitCode"]?.integer ?? 130 }

        public var json: String {
            var object = fields.object ?? JSONObject()
            object.set(.integer(Int64(id)), for: "id")
            object.set(.string(state), for: "state")
            return JSONText.of(.object(object))
        }

        /// Asks a running job to stop, which it notices within a second.
        public func cancel() throws {
            try Files.write([], to: cancelPath, mode: 0o600, isDurable: false)
        }
    }

    private let directory: DataDirectory

    public init(in directory: DataDirectory) { self.directory = directory }

    /// The runs that are going on, and the detached jobs that have ended.
    public var entries: [Entry] { (1...Limits.shownJobCount).compactMap { self[$0] } }

    public subscript(id: Int) -> Entry? {
        let stem = JobStatusFile.stem(of: id, in: directory)
        guard Files.byteCount(stem + ".json") != nil else { return nil }
        // A job writes its last status before it lets go of the lock.
        let isRunning = (try? File(stem + ".lock", O_RDWR).isLocked) == true
        guard let bytes = try? Files.read(stem + ".json", limit: Limits.jobStatusByteCount),
            let fields = try? JSONValue(parsing: bytes), fields.object != nil
        else { return nil }
        let entry = Entry(
            id: id, fields: fields, isRunning: isRunning, logPath: stem + ".log",
            cancelPath: stem + ".cancel")
        return isRunning || entry.isDetached ? entry : nil
    }

    /// The JSON of `GET /mesh/jobs`, which shows a job for a day after its end.
    public var report: String {
        let since = Int(SystemClock.wallSeconds()) - 24 * 3_600
        let recent = entries.filter { $0.isRunning || $0.fields["updatedAt"]?.integer ?? 0 > since }
        return "{\"jobs\":[\(recent.map(\.json).joined(separator: ","))]}"
    }
}
