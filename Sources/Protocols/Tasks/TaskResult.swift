public import Primitives

/// What a task computed. Every byte follows from the task's description, so honest workers agree on
/// it exactly, even when it reports an error.
public struct TaskResult: Hashable, Sendable {
    /// Zero if a task succeeded. Its kind defines the other values.
    public let status: UInt32
    /// The work that a task took, in multiply-adds or their equivalent.
    public let work: UInt64
    /// Text that explains a task's status, such as a program's standard error.
    public let log: [UInt8]
    public let output: [UInt8]

    public init(status: UInt32 = 0, work: UInt64, log: [UInt8] = [], output: [UInt8] = []) {
        precondition(log.count <= Limits.taskLogByteCount && output.count <= Limits.blobByteCount)
        self.status = status
        self.work = work
        self.log = log
        self.output = output
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        status = try reader.readUInt32()
        work = try reader.readUInt64()
        log = try reader.readBlob(limit: Limits.taskLogByteCount)
        output = try reader.readBlob(limit: Limits.blobByteCount)
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: log.count + output.count + 32)
        writer.write(status)
        writer.write(work)
        writer.writeBlob(log)
        writer.writeBlob(output)
        return writer.bytes
    }

    /// The size of the longest encoded task result.
    static let byteCountMaximum = Limits.blobByteCount + Limits.taskLogByteCount + 32
}

/// How one attempt to run a task ended.
public enum TaskOutcome: Hashable, Sendable {
    case finished(TaskResult)
    /// The task was stopped from outside, for example because the computer's owner returned.
    case stopped
    /// The task hit a limit that differs between computers, such as CPU time or stack size. The
    /// text says which. The task may succeed elsewhere, and nobody is blamed.
    case gaveUp(String)
}

/// Why a client has no result for a task.
public enum TaskFailure: Error, Hashable, Sendable {
    /// No worker took the task in time. The refusal is the most telling one that a node gave.
    case noWorker(TaskRefusal?)
    /// The task's result has to be confirmed, but no independent worker took it in time.
    case noSecondWorker
    /// Several workers returned different results, and no two agreed.
    case noAgreement
    /// Every attempt hit a limit of its worker. The text is the last worker's reason.
    case gaveUp(String)
}
