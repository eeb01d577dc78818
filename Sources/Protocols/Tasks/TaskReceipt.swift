public import Identity
public import Primitives

/// A worker's signed statement that a task has a certain result.
public struct TaskReceipt: Hashable, Sendable {
    public let result: BlobReference
    private let signature: Signature

    public init(of task: TaskDescription, result: BlobReference, keys: NodeKeys) {
        self.result = result
        signature = keys.sign(Self.statement(task, result))
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        result = try BlobReference(from: &reader, limit: TaskResult.byteCountMaximum)
        signature = Signature(try reader.readBytes(64))
    }

    public func write(into writer: inout ByteWriter) {
        result.write(into: &writer)
        writer.write(signature.bytes)
    }

    public func isSigned(for task: TaskDescription, by key: PublicKey, suite: CryptoSuite) -> Bool {
        suite.verify(signature, of: Self.statement(task, result), by: key)
    }

    private static func statement(_ task: TaskDescription, _ result: BlobReference) -> [UInt8] {
        var writer = ByteWriter(reserving: 96)
        writer.write("bored task done".utf8)
        writer.write(task.id)
        result.write(into: &writer)
        return writer.bytes
    }
}

/// A worker's receipt together with its task, so that anyone can run the task and check the result.
public struct TaskEvidence: Sendable {
    private static let mark = Array("bored task evidence 1\n".utf8)

    public let record: NodeRecord
    public let receipt: TaskReceipt
    public let task: TaskBundle

    public init(record: NodeRecord, receipt: TaskReceipt, task: TaskBundle) {
        (self.record, self.receipt, self.task) = (record, receipt, task)
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.mark)
        writer.write(record)
        receipt.write(into: &writer)
        writer.write(task.description.encoded)
        for input in task.inputs { writer.write(input.bytes) }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readBytes(Self.mark.count) == Self.mark else { throw .invalid }
        record = try reader.readRecord()
        receipt = try TaskReceipt(from: &reader)
        let description = try TaskDescription(from: &reader)
        var inputs: [Blob] = []
        for input in description.inputs {
            inputs.append(Blob(try reader.readBytes(input.byteCount)))
        }
        try reader.finish()
        guard inputs.map(\.reference) == description.inputs else { throw .invalid }
        task = TaskBundle(description, inputs: inputs)
    }
}
