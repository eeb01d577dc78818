internal import Identity
public import Primitives

/// The number that says which function a task computes. Protocol.md lists the kinds under "Tasks".
public struct TaskKind: Hashable, Sendable {
    public let rawValue: UInt8

    public init(_ rawValue: UInt8) { self.rawValue = rawValue }
}

/// What all tasks of one job have in common: their kind, and the model or module that they run.
public struct TaskProgram: Hashable, Sendable {
    public let kind: TaskKind
    /// The digest of a model's manifest, or of a blob with code.
    public let digest: Digest

    public init(kind: TaskKind, digest: Digest) {
        self.kind = kind
        self.digest = digest
    }

    func write(into writer: inout ByteWriter) {
        writer.write(kind.rawValue)
        writer.write(digest)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        kind = TaskKind(try reader.readUInt8())
        digest = try reader.read32(Digest.self)
    }
}

/// Everything that determines a task's result. It names neither the client nor a time, so every
/// replica and retry of a task has the same ID.
public struct TaskDescription: Hashable, Sendable {
    public let program: TaskProgram
    /// Arguments, limits and small inputs, in a format that the task's kind defines.
    public let parameters: [UInt8]
    public let inputs: [BlobReference]
    /// The hash of a task's encoded description, which identifies the task.
    public let id: Digest

    init(program: TaskProgram, parameters: [UInt8], inputs: [BlobReference]) {
        self.program = program
        self.parameters = parameters
        self.inputs = inputs
        id = Digest.of(Self.encode(program, parameters, inputs), for: .task)
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        let program = try TaskProgram(from: &reader)
        let parameters = try reader.readBlob(limit: Limits.taskParameterByteCount)
        var inputs: [BlobReference] = []
        for _ in 0..<(try reader.readCount(limit: Limits.taskBlobCount)) {
            inputs.append(try BlobReference(from: &reader, limit: Limits.blobByteCount))
        }
        self.init(program: program, parameters: parameters, inputs: inputs)
    }

    public var encoded: [UInt8] { Self.encode(program, parameters, inputs) }

    private static func encode(
        _ program: TaskProgram, _ parameters: [UInt8], _ inputs: [BlobReference]
    ) -> [UInt8] {
        var writer = ByteWriter(reserving: parameters.count + 192)
        program.write(into: &writer)
        writer.writeBlob(parameters)
        writer.writeVarint(inputs.count)
        for input in inputs { input.write(into: &writer) }
        return writer.bytes
    }
}

/// A task's description together with the blobs that it reads: all that a worker needs to run it.
public struct TaskBundle: Sendable {
    public let description: TaskDescription
    public let inputs: [Blob]
    /// The most multiply-adds that the client pays for, whatever a result says. It is not sent.
    public var workLimit: UInt64 = 0

    /// Describes a task. The caller keeps the parameters and blobs within `Limits`.
    public init(
        program: TaskProgram, parameters: [UInt8], inputs: [Blob] = [], workLimit: UInt64 = 0
    ) {
        self.workLimit = workLimit
        precondition(parameters.count <= Limits.taskParameterByteCount)
        precondition(inputs.count <= Limits.taskBlobCount)
        precondition(inputs.allSatisfy { $0.bytes.count <= Limits.blobByteCount })
        description = TaskDescription(
            program: program, parameters: parameters, inputs: inputs.map(\.reference))
        self.inputs = inputs
    }
}

extension TaskBundle {
    /// Joins a task's description with blobs that are known to match it.
    init(_ description: TaskDescription, inputs: [Blob]) {
        self.description = description
        self.inputs = inputs
    }
}
