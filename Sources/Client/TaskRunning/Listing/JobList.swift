import Glibc
public import JSON
import Platform
import Primitives
public import Store

/// The jobs of every kind in a data directory, as their `JobStatusFile`s describe them.
public struct JobList {
    public struct Entry {
        /// A running job has a number that no other has. It is reused some time after the job.
        public let id: Int
        public let fields: JSONValue
        public let isRunning: Bool
        fileprivate let stem: String

        /// The file with the messages of a detached job.
        public var logPath: String { stem + ".log" }
        /// The file with the results of a detached job that would have printed them.
        public var printedPath: String { stem + ".out" }
        private var cancelPath: String { stem + ".cancel" }

        // Older releases write no name, and a kind only for training.
        public var kind: String { fields["kind"]?.string ?? JobKind.program.rawValue }
        public var name: String {
            (fields["name"] ?? fields["module"] ?? fields["model"])?.string ?? ""
        }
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
            object.set(.string(kind), for: "kind")
            object.set(.string(name), for: "name")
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
        read(id).flatMap { $0.isRunning || $0.isDetached ? $0 : nil }
    }

    /// A job's status by now, even if it has left the list. Nil if another job has its ID.
    public func refreshed(_ job: Entry) -> Entry? {
        read(job.id).flatMap { new in
            ["processID", "name"].allSatisfy { new.fields[$0] == job.fields[$0] } ? new : nil
        }
    }

    private func read(_ id: Int) -> Entry? {
        let stem = JobStatusFile.stem(of: id, in: directory)
        guard Files.byteCount(stem + ".json") != nil else { return nil }
        // A job writes its last status before it lets go of the lock.
        let isRunning = (try? File(stem + ".lock", O_RDWR).isLocked) == true
        guard let bytes = try? Files.read(stem + ".json", limit: Limits.jobStatusByteCount),
            let fields = try? JSONValue(parsing: bytes), fields.object != nil
        else { return nil }
        return Entry(id: id, fields: fields, isRunning: isRunning, stem: stem)
    }

    /// The JSON of `GET /mesh/jobs`, which shows a job for a day after its end.
    public var report: String {
        let since = Int(SystemClock.wallSeconds()) - 24 * 3_600
        let recent = entries.filter { $0.isRunning || $0.fields["updatedAt"]?.integer ?? 0 > since }
        return "{\"jobs\":[\(recent.map(\.json).joined(separator: ","))]}"
    }
}
