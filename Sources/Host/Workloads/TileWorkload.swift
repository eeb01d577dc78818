public import Images
import Primitives
import Store
import Synchronization
public import Tasks
import Tensors
public import Vision
import Wire

/// The kind of task that runs a model's vision encoder on one tile of an image.
///
/// The parameters are the tile's width and height as varints, and the only input is its RGB bytes.
/// The output is the encoder's, as little-endian Float32. A worker never fetches an encoder.
public final class TileWorkload: Workload {
    public static let kind = TaskKind(4)

    private let context: WorkloadContext
    /// The vision encoder that the latest tile task used, and its piece. The lock is held while an
    /// encoder loads, so that concurrent tasks don't each verify it.
    private let loaded = Mutex<(piece: PieceEntry, encoder: VisionEncoder)?>(nil)

    public init(_ context: WorkloadContext) { self.context = context }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        piece(of: inquiry.program.digest) == nil ? .missingModel : nil
    }

    public func releaseMemory() { _ = loaded.withLockIfAvailable { $0 = nil } }

    public func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        guard let encoder = encoder(of: task.description.program.digest) else {
            return .gaveUp("the task's vision encoder can't be loaded")
        }
        guard let tile = try? Self.tile(of: task), let cost = Self.cost(of: tile.size, encoder)
        else { return .finished(TaskResult(status: SequenceTask.Status.invalid.rawValue, work: 0)) }
        guard
            let output = encoder.encode(
                tile, kernels: context.kernels, pool: control, progress: { _ in }),
            !control.isAbandoned
        else { return .stopped }
        return .finished(TaskResult(work: cost.work, output: SequenceTask.bytes(of: output)))
    }

    /// The piece with a model's vision encoder, if that is in a worker's store.
    private func piece(of model: Digest) -> PieceEntry? {
        guard let stored = context.store.model(model), let index = stored.manifest.visionIndex,
            stored.isComplete[index]
        else { return nil }
        return stored.manifest.pieces[index]
    }

    private func encoder(of model: Digest) -> VisionEncoder? {
        guard let piece = piece(of: model) else { return nil }
        return loaded.withLock { loaded in
            if loaded?.piece != piece {
                loaded = (try? VisionEncoder(context.store.readPiece(piece))).map { (piece, $0) }
            }
            return loaded?.encoder
        }
    }
}

/// The format of the parameters and output of tile tasks.
extension TileWorkload {
    /// Describes the task of encoding one tile. Returns nil if the tile exceeds a task's limits.
    public static func task(_ tile: Bitmap, program: TaskProgram, _ encoder: VisionEncoder)
        -> TaskBundle?
    {
        guard let (work, _) = cost(of: tile.size, encoder) else { return nil }
        var writer = ByteWriter()
        writer.writeVarint(tile.size.width)
        writer.writeVarint(tile.size.height)
        return TaskBundle(
            program: program, parameters: writer.bytes, inputs: [Blob(tile.pixels)], workLimit: work
        )
    }

    /// Decodes the output of a tile task. Returns nil if the task failed, or if its output has the
    /// wrong size or is not finite.
    public static func output(in result: TaskResult, of size: ImageSize, _ encoder: VisionEncoder)
        -> [Float]?
    {
        guard result.status == 0, result.output.count == cost(of: size, encoder)?.outputByteCount
        else { return nil }
        let numbers = SequenceTask.numbers(in: result.output[...])
        return numbers.allSatisfy(\.isFinite) ? numbers : nil
    }

    /// Decodes the tile of an untrusted task.
    private static func tile(of task: TaskBundle) throws(WireError) -> Bitmap {
        var reader = ByteReader(task.description.parameters)
        let size = ImageSize(
            width: try reader.readCount(limit: Limits.blobByteCount),
            height: try reader.readCount(limit: Limits.blobByteCount))
        try reader.finish()
        guard size.pixelCount > 0, task.inputs.map(\.bytes.count) == [3 * size.pixelCount] else {
            throw .invalid
        }
        return Bitmap(size: size, pixels: task.inputs[0].bytes)
    }

    /// The multiply-adds and output size of encoding a tile. Nil if the vision encoder takes no
    /// tiles of that size, or if they exceed the limits of one task.
    private static func cost(of size: ImageSize, _ encoder: VisionEncoder)
        -> (work: UInt64, outputByteCount: Int)?
    {
        guard 3 * size.pixelCount <= Limits.blobByteCount,
            let tokenCount = encoder.tokenCount(ofTile: size),
            case let count = tokenCount * encoder.outputWidth, 4 * count <= Limits.blobByteCount,
            case let work = UInt64(encoder.work(ofTile: size)), work <= Limits.sequenceTaskWork
        else { return nil }
        return (work, 4 * count)
    }
}
