public import Adapters
public import Primitives
public import Tasks
import Tensors
public import Training
import Transformers

/// A training task's parameters, and the format of its input and output ("Training tasks" in
/// Protocol.md). The only input is the adapter, which all tasks of a round share.
public struct TrainingTask: Sendable {
    public let rank: Int
    public let alpha: Float
    public let targets: Set<AdapterTarget>
    public let work: TrainingWork

    public init(_ work: TrainingWork, for adapter: Adapter) {
        (rank, alpha) = (adapter.layout.rank, adapter.alpha)
        (targets, self.work) = (Set(adapter.layout.targets), work)
    }

    // MARK: parameters

    public func bundle(model: Digest, adapter: Blob) -> TaskBundle {
        var writer = ByteWriter()
        writer.writeVarint(rank)
        writer.write(alpha.bitPattern)
        writer.write(targets.reduce(UInt8(0)) { $0 | 1 << $1.rawValue })
        switch work {
        case .loss(let examples), .gradient(let examples):
            writer.write(UInt8(work.isTraining ? 1 : 0))
            Self.write(examples, into: &writer)
        case .localSteps(let steps):
            writer.write(UInt8(2))
            writer.writeVarint(steps.count)
            for step in steps {
                writer.write(step.learningRate.bitPattern)
                Self.write(step.examples, into: &writer)
            }
        }
        return TaskBundle(
            program: TaskProgram(kind: TrainingWorkload.kind, digest: model),
            parameters: writer.bytes, inputs: [adapter])
    }

    /// Encodes examples, as a task does and for a run's identity.
    public static func write(_ examples: [TrainingExample], into writer: inout ByteWriter) {
        writer.writeVarint(examples.count)
        for example in examples {
            writer.writeVarint(example.ids.count)
            for id in example.ids { writer.writeVarint(id) }
            writer.writeVarint(example.targets.count)
            var position = 1
            for range in example.targets {
                writer.writeVarint(range.lowerBound - position)
                writer.writeVarint(range.count)
                position = range.upperBound
            }
        }
    }

    /// Decodes the parameters of an untrusted task, and checks them against a model and `Limits`.
    init(decoding parameters: [UInt8], shape: ModelShape) throws(WireError) {
        var reader = ByteReader(parameters)
        var tokenRoom = Limits.trainingTaskTokenCount
        func count(upTo limit: Int) throws(WireError) -> Int {
            let count = try reader.readCount(limit: limit)
            guard count > 0 else { throw .invalid }
            return count
        }
        func positive() throws(WireError) -> Float {
            let number = Float(bitPattern: try reader.readUInt32())
            guard number.isFinite, number > 0 else { throw .invalid }
            return number
        }
        func examples() throws(WireError) -> [TrainingExample] {
            try (0..<count(upTo: tokenRoom)).map { _ throws(WireError) in
                let length = try count(
                    upTo: min(tokenRoom, shape.contextLength, Limits.exampleTokenCount))
                tokenRoom -= length
                let ids = try (0..<length).map { _ throws(WireError) in
                    try reader.readCount(limit: shape.vocabularySize - 1)
                }
                var position = 1
                let targets = try (0..<count(upTo: length)).map { _ throws(WireError) in
                    let start = position + (try reader.readCount(limit: length - position))
                    position = start + (try count(upTo: length - start))
                    return start..<position
                }
                return TrainingExample(ids: ids, targets: targets)
            }
        }
        rank = try count(upTo: Limits.loraRank)
        alpha = try positive()
        let bits = try reader.readUInt8()
        guard (1..<1 << AdapterTarget.allCases.count).contains(Int(bits)) else { throw .invalid }
        targets = Set(AdapterTarget.allCases.filter { bits >> $0.rawValue & 1 == 1 })
        switch try reader.readUInt8() {
        case 0: work = .loss(try examples())
        case 1: work = .gradient(try examples())
        case 2:
            work = .localSteps(
                try (0..<count(upTo: Limits.localStepCount)).map { _ throws(WireError) in
                    let rate = try positive()
                    return TrainingWork.Step(examples: try examples(), learningRate: rate)
                })
        default: throw .invalid
        }
        try reader.finish()
    }

    // MARK: results

    /// Encodes a task's loss and its gradient or change. Returns nil if any is not finite.
    static func output(loss: Double, numbers: [Float]) -> [UInt8]? {
        guard loss.isFinite, let encoded = BFloat16Array.encode(numbers) else { return nil }
        var writer = ByteWriter(reserving: 8 + encoded.count)
        writer.write(loss.bitPattern)
        writer.write(encoded)
        return writer.bytes
    }

    /// Decodes an untrusted result. Returns nil if the task failed, or if its output has the wrong
    /// size or is not finite.
    public static func read(_ result: TaskResult, of work: TrainingWork, _ layout: AdapterLayout)
        -> TrainingState.TaskResult?
    {
        var reader = ByteReader(result.output.prefix(8))
        let numbers = result.output.dropFirst(8)
        guard result.status == 0,
            let loss = (try? reader.readUInt64()).map(Double.init(bitPattern:)),
            (0..<1e30).contains(loss),
            numbers.count == (work.isTraining ? 2 * layout.parameterCount : 0),
            BFloat16Array.isFinite(numbers)
        else { return nil }
        return (loss, numbers)
    }
}
