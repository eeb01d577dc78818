public import Primitives
public import Tasks
import Transformers

/// Limits on one embedding or reranking task.
extension Limits {
    /// The number of token sequences in one embedding or reranking task.
    public static let taskSequenceCount = 256
    /// The number of tokens in all sequences of one embedding or reranking task.
    public static let taskTokenCount = 32_768
    /// The multiply-adds of one embedding or reranking task: a few minutes on one core.
    public static let sequenceTaskWork: UInt64 = 1 << 42
    /// The size of the output of one embedding or reranking task.
    public static let sequenceOutputByteCount = 16 * 1_024 * 1_024
}

/// The format of the parameters and output of embedding and reranking tasks.
///
/// The parameters are varints: the number of sequences, and for each its length, its
/// `documentStart` if the task reranks, and its token IDs. The output is each sequence's numbers in
/// turn, as little-endian Float32.
public enum SequenceTask {
    /// Why an embedding or reranking task has no output, as the status of its result.
    public enum Status: UInt32, Sendable {
        /// The task's parameters are malformed, exceed a limit or don't suit its model.
        case invalid = 1
        /// The model computed NaN or infinity, whose bits differ between CPUs.
        case notFinite = 2
    }

    /// Describes an embedding or reranking task. The caller keeps the inputs within `Limits`.
    public static func bundle(_ inputs: [TokenSequence], program: TaskProgram, work: UInt64 = 0)
        -> TaskBundle
    {
        var writer = ByteWriter()
        writer.writeVarint(inputs.count)
        for input in inputs {
            writer.writeVarint(input.ids.count)
            if program.kind == RerankingWorkload.kind { writer.writeVarint(input.documentStart) }
            for id in input.ids { writer.writeVarint(id) }
        }
        return TaskBundle(program: program, parameters: writer.bytes, workLimit: work)
    }

    /// Decodes the token sequences of an untrusted embedding or reranking task, and checks that the
    /// model accepts them and that they are within `Limits`.
    static func inputs(of task: TaskDescription, for model: SequenceModel) throws(WireError)
        -> [TokenSequence]
    {
        var reader = ByteReader(task.parameters)
        var inputs: [TokenSequence] = []
        var tokenRoom = Limits.taskTokenCount
        let (hasPairs, lastID) = (model.shape.isReranker, model.shape.vocabularySize - 1)
        for _ in 0..<(try reader.readCount(limit: Limits.taskSequenceCount)) {
            let count = try reader.readCount(limit: min(tokenRoom, model.tokenCountMaximum))
            guard count > 0 else { throw .invalid }
            tokenRoom -= count
            let start = hasPairs ? try reader.readCount(limit: count) : 0
            var ids: [Int] = []
            for _ in 0..<count { ids.append(try reader.readCount(limit: lastID)) }
            inputs.append(TokenSequence(ids: ids, documentStart: start))
        }
        try reader.finish()
        guard !inputs.isEmpty, task.inputs.isEmpty else { throw .invalid }
        guard model.fitsInTask(inputs) else { throw .overLimit }
        return inputs
    }

    /// Encodes embeddings or logits as little-endian Float32.
    public static func bytes(of numbers: [Float]) -> [UInt8] {
        var writer = ByteWriter(reserving: 4 * numbers.count)
        for number in numbers { writer.write(number.bitPattern) }
        return writer.bytes
    }

    /// Decodes embeddings or logits from little-endian Float32.
    public static func numbers(in bytes: ArraySlice<UInt8>) -> [Float] {
        var reader = ByteReader(Array(bytes))
        var numbers: [Float] = []
        numbers.reserveCapacity(bytes.count / 4)
        while let bits = try? reader.readUInt32() { numbers.append(Float(bitPattern: bits)) }
        return numbers
    }

    /// Splits the output of an embedding or reranking task into the numbers of each input. Returns
    /// nil if the task failed, or if its output has the wrong size or is not finite.
    public static func outputs(in result: TaskResult, inputCount: Int, of model: SequenceModel)
        -> [[Float]]?
    {
        let size = 4 * model.outputCount
        guard result.status == 0, result.output.count == inputCount * size else { return nil }
        let outputs = (0..<inputCount).map {
            numbers(in: result.output[($0 * size)...].prefix(size))
        }
        return outputs.allSatisfy { $0.allSatisfy(\.isFinite) } ? outputs : nil
    }
}

extension SequenceModel {
    /// The multiply-adds that embedding or reranking the token sequences takes.
    public func work(of inputs: [TokenSequence]) -> UInt64 {
        UInt64(clamping: inputs.reduce(0) { $0 + UInt128(shape.work(ofInputWith: $1.ids.count)) })
    }

    /// Whether the work and output for the token sequences are within the limits of one task.
    public func fitsInTask(_ inputs: [TokenSequence]) -> Bool {
        work(of: inputs) <= Limits.sequenceTaskWork
            && 4 * outputCount * inputs.count <= Limits.sequenceOutputByteCount
    }
}
