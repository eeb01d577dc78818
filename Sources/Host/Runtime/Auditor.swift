import Mailboxes
import MeshNode
import Pieces
import Platform
import Primitives
import Store
import Tensors
import Trust
import Wire
import Workloads

/// Verifies the proofs against accused nodes for a client, one at a time, on a thread of its own.
/// A gateway first downloads the pieces of the model that it lacks.
struct Auditor {
    enum Outcome {
        case verdict(Conviction)
        /// The node stays accused, for this reason.
        case undecided(Conviction, String)
    }

    private enum Finding: Sendable {
        case verdict(isGuilty: Bool)
        case missingModel(EvidenceAudit)
        case failed(String)
    }

    /// How long a gateway tries to download a model.
    private static let downloadTime = Interval.hours(1)

    private let kernels: Kernels
    private let findings: Mailbox<Finding>
    private let control = TaskControl()
    private var queue: [Conviction] = []
    private var thread: PlainThread?
    /// The model that the first of the queue waits for.
    private var download: (audit: EvidenceAudit, end: Instant)?

    init(kernels: Kernels, doorbell: Doorbell) {
        (self.kernels, findings) = (kernels, Mailbox(capacity: 1, doorbell: doorbell))
    }

    var isBusy: Bool { !queue.isEmpty }
    /// Whether it is computing, or about to, for one of this client's own checks.
    var isSettlingDispute: Bool { download == nil && queue.contains { $0.accuser == nil } }

    mutating func add(_ accusation: Conviction) {
        if !queue.contains(where: { $0.proof == accusation.proof }) { queue.append(accusation) }
    }

    func finish() {
        control.give(.stop)
        thread?.join()
    }

    /// Goes on with the first audit, and returns its outcome once there is one.
    ///
    /// - Parameter fetch: Asks for the pieces that an audit needs. Returns whether they have all
    ///   arrived, or nil if this client does not download them.
    mutating func advance(
        _ directory: DataDirectory, _ store: ModelStore, at now: Instant,
        fetch: (EvidenceAudit) -> Bool?
    ) -> Outcome? {
        guard var accusation = queue.first else { return nil }
        if thread == nil {
            guard let (audit, end) = download else { return begin(accusation, directory, store) }
            guard now < end, let hasArrived = fetch(audit) else {
                return self.end(.undecided(accusation, "model \(audit.program) is not here"))
            }
            return hasArrived ? begin(accusation, directory, store) : nil
        }
        guard let finding = findings.next() else { return nil }
        thread.take()?.join()
        switch finding {
        case .verdict(let isGuilty):
            accusation.status = isGuilty ? .proven : .refuted
            accusation.notedAt = SystemClock.wallSeconds()
            return end(.verdict(accusation))
        case .missingModel(let audit):
            download = (audit, download == nil ? now + Self.downloadTime : now)
            return fetch(audit) == nil ? advance(directory, store, at: now, fetch: fetch) : nil
        case .failed(let reason): return end(.undecided(accusation, reason))
        }
    }

    private mutating func end(_ outcome: Outcome) -> Outcome {
        queue.removeFirst()
        download = nil
        return outcome
    }

    private mutating func begin(
        _ accusation: Conviction, _ directory: DataDirectory, _ store: ModelStore
    ) -> Outcome? {
        let path = directory.evidenceFile(ofAccusation: accusation)
        do {
            thread = try PlainThread(name: "bored-audit") { [kernels, findings, control] in
                findings.require(Self.judge(path, of: accusation, store, kernels, control))
            }
            return nil
        } catch {
            return end(.undecided(accusation, "\(error)"))
        }
    }

    private static func judge(
        _ path: String, of accusation: Conviction, _ store: ModelStore, _ kernels: Kernels,
        _ control: TaskControl
    ) -> Finding {
        guard let bytes = try? FileBytes.read(path, limit: EvidenceAudit.byteCountLimit) else {
            return .failed("its file can't be read")
        }
        guard let audit = EvidenceAudit(bytes), audit.node == accusation.node else {
            return .verdict(isGuilty: false)
        }
        do {
            let verdict = try audit.judge(
                in: store, kernels: kernels, threadCount: 1, control: control)
            return .verdict(isGuilty: verdict == .lied)
        } catch {
            guard case .cannotRun(let reason) = error else { return .missingModel(audit) }
            return .failed(reason)
        }
    }
}
