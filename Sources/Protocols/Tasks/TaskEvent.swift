public import Identity
public import Primitives

/// Identifies a task on its worker: the client, and that client's ticket for it.
public struct TaskToken: Hashable, Comparable, Sendable {
    public let client: NodeID
    let ticket: UInt64

    public static func < (one: TaskToken, other: TaskToken) -> Bool {
        (one.client, one.ticket) < (other.client, other.ticket)
    }
}

/// What a worker asks of its driver.
public enum TaskWork: Sendable {
    /// Decide whether this computer runs a program's tasks for a client, and report the decision.
    case inquire(TaskInquiry, client: NodeID)
    /// Run a task on a free core, and report how it ends, even if it is stopped.
    case run(TaskToken, TaskBundle)
    /// Pause or resume all running tasks, except those of one client.
    case setPaused(Bool, except: NodeID)
    /// Suspend one task so that another can have its core, or end that.
    case setSuspended(TaskToken, Bool)
    case stop(TaskToken)
}

/// How a task ended on its worker, with the result already encoded and hashed. The thread that ran
/// the task creates this, because a result can be large.
public enum TaskEnding: Sendable {
    case finished(Blob, work: UInt64)
    case stopped
    case gaveUp(String)

    public init(_ outcome: TaskOutcome) {
        switch outcome {
        case .finished(let result): self = .finished(Blob(result.encoded), work: result.work)
        case .stopped: self = .stopped
        case .gaveUp(let reason): self = .gaveUp(reason)
        }
    }
}

/// An output of the task protocol, for the node to act on.
public enum TaskEvent: Sendable {
    case send(OutgoingMessage)
    case work(TaskWork)
    /// The next messages go to this node, whose record a client has passed on and nobody has
    /// verified.
    case referred(NodeRecord)
    /// This node has finished a task for another node, at this cost in multiply-adds.
    case worked(UInt64, client: NodeID)
    /// A worker has computed or confirmed the result that a job has taken, at this cost.
    case earned(UInt64, worker: NodeID, customer: CustomerID)
    /// The next message goes to a worker that has been silent, and that has this record.
    case sought(NodeRecord)
    /// This node has generated a response for another.
    case generated(GenerationWork, client: NodeID)
    /// A worker has generated a response for one of this node's jobs.
    case received(GenerationWork, worker: NodeID, customer: CustomerID)
    /// It is time to save this node's backlogs.
    case backlogsChanged
    /// These workers' results for a task were confirmed by an independent worker.
    case confirmed([NodeID])
    /// A worker signed a result that other workers have refuted.
    case refuted(TaskEvidence)
    /// A worker signed a result that differs from another's, and no third worker can say which is
    /// right.
    case disputed(TaskEvidence)
    /// A client says that this node has computed a wrong result with a model.
    case doubted(Digest)
    /// A worker sent an invalid signature, or a result that does not match its receipt.
    case misbehaved(NodeID)
    /// A worker stopped answering while it held tasks.
    case timedOut(NodeID)
}

/// The events and counters that a node's worker and client sides share. The node takes the events
/// after every input, so their number is limited by that of the open tasks.
public struct TaskOutput: Sendable {
    public internal(set) var counters = TaskCounters()
    private var events: [TaskEvent] = []

    public var isEmpty: Bool { events.isEmpty }

    public mutating func takeEvents() -> [TaskEvent] {
        defer { events = [] }
        return events
    }

    mutating func emit(_ event: TaskEvent) { events.append(event) }

    mutating func send(_ message: TaskMessage, to peer: NodeID) {
        emit(.send(message.addressed(to: peer)))
    }
}
