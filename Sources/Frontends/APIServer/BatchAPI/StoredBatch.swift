import Gateway
import JSON
import Platform
import Primitives
import Wire

/// A batch that a client has created. It is stored as the object that the API shows.
struct StoredBatch: Sendable {
    /// The raw values are OpenAI's.
    enum Status: String, CaseIterable {
        case validating
        case inProgress = "in_progress"
        case finalizing, cancelling, completed, failed, expired, cancelled

        var isOpen: Bool { [.validating, .inProgress, .finalizing, .cancelling].contains(self) }
    }

    let id: String
    let principal: Principal
    /// How many of its customer's keys had been revoked when the batch was created.
    let revocationCount: Int
    let outputLifeSeconds: Int
    var fields: JSONObject

    var json: String { JSONText.of(.object(fields)) }
    var inputID: String { fields["input_file_id"]?.string ?? "" }
    var endpoint: String { fields["endpoint"]?.string ?? "" }
    var expiresAt: Int { fields["expires_at"]?.integer ?? 0 }
    var requestCount: Int { fields["request_counts"]?["total"]?.integer ?? 0 }
    var hasStarted: Bool { fields["in_progress_at"]?.integer != nil }
    /// The random end of the ID, which keys the batch's totals among its customer's usage.
    var serial: UInt64 {
        let digits = UInt64(id.suffix(16), radix: 16) ?? 0
        // The batches of earlier releases have no mark, and use 15 digits.
        return digits >= UsageRow.Key.batchMark ? digits : (digits << 4) >> 4
    }

    /// Setting it also notes the time.
    var status: Status {
        get { fields["status"]?.string.flatMap(Status.init) ?? .failed }
        set {
            guard newValue != status else { return }
            fields.set(.string(newValue.rawValue), for: "status")
            fields.set(.integer(Int64(SystemClock.wallSeconds())), for: newValue.rawValue + "_at")
        }
    }

    mutating func set(_ line: JSONLine, for name: String) {
        fields.set((try? JSONValue(parsing: Array(line.text.utf8))) ?? .null, for: name)
    }

    mutating func setCounts(total: Int? = nil, completed: Int, failed: Int) {
        var line = JSONLine()
        line.add("total", total ?? requestCount)
        line.add("completed", completed)
        line.add("failed", failed)
        set(line, for: "request_counts")
    }

    mutating func set(errors: [BatchEnd.Cause]) {
        guard !errors.isEmpty else { return }
        var list = JSONLine()
        list.add("object", "list")
        let objects = errors.map { cause in
            var line = JSONLine()
            line.add("code", cause.code)
            line.add("message", cause.message)
            line.add("param", raw: "null")
            line.add("line", raw: cause.line?.description ?? "null")
            return line
        }
        list.add("data", objects)
        set(list, for: "errors")
    }
}

extension StoredBatch {
    init(id: String, of principal: Principal, revocationCount: Int, _ new: NewBatch) {
        self.init(
            id: id, principal: principal, revocationCount: revocationCount,
            outputLifeSeconds: new.outputLifeSeconds, fields: JSONObject())
        let now = Int64(SystemClock.wallSeconds())
        let values: KeyValuePairs<String, JSONValue> = [
            "id": .string(id), "object": .string("batch"), "endpoint": .string(new.endpoint),
            "input_file_id": .string(new.fileID), "completion_window": .string(new.window.text),
            "status": .string(Status.validating.rawValue), "metadata": new.metadata,
            "created_at": .integer(now), "expires_at": .integer(now + Int64(new.window.seconds)),
        ]
        for (name, value) in values { fields.set(value, for: name) }
        let times = Status.allCases.dropFirst().map { $0.rawValue + "_at" }
        for name in times + ["model", "errors", "output_file_id", "error_file_id"] {
            fields.set(.null, for: name)
        }
        setCounts(completed: 0, failed: 0)
    }
}

/// Why a batch ends. Thrown where that is before its last request.
struct BatchEnd: Error {
    typealias Cause = (code: String, message: String, line: Int?)

    let status: StoredBatch.Status
    var causes: [Cause] = []

    static func failed(_ code: String, _ message: String, line: Int? = nil) -> BatchEnd {
        BatchEnd(status: .failed, causes: [(code, message, line)])
    }

    /// The error of each request that has not run.
    var requestError: (code: String, message: String) {
        let event = status == .cancelled ? "was canceled" : status.rawValue
        return ("batch_" + status.rawValue, "The batch \(event) before this request ran.")
    }
}
