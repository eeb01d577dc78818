public import Primitives

/// A client's question whether a node would run a program's tasks.
public struct TaskInquiry: Hashable, Sendable {
    public var program: TaskProgram
    /// Whether the client that asks for tasks to be run is in the worker's fleet or circle.
    public var isInCircle: Bool
    /// The key that has signed a task's program, if the client presented a valid signature.
    public var publisher: PublicKey?

    public init(program: TaskProgram, isInCircle: Bool, publisher: PublicKey? = nil) {
        self.program = program
        self.isInCircle = isInCircle
        self.publisher = publisher
    }
}

/// Why a node does not run a task.
public enum TaskRefusal: UInt8, Sendable, CaseIterable {
    /// The node does not know the task's kind, or lacks the software for it.
    case unsupported = 1
    /// The node does not have the task's model.
    case missingModel = 2
    /// The node's owner does not allow this client to run this program.
    case forbidden = 3
    /// The node's queue of tasks is full, or its computer is in use.
    case busy = 4
    /// The client has to ask again whether the node runs the task's program.
    case notAsked = 5

    /// Decodes the reason for refusing a task. A code from a newer node counts as `unsupported`.
    init?(code: UInt8) {
        guard code != 0 else { return nil }
        self = TaskRefusal(rawValue: code) ?? .unsupported
    }
}
