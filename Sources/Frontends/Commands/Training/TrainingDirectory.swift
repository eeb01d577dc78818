import Adapters
import Glibc
import Identity
import Platform
import Primitives
import Training

/// The output directory of `bored train`: the finished adapter, the loss curve and the checkpoint.
///
/// A checkpoint is a magic string, the run's identity, a `TrainingState` and a hash of all that.
/// Every file is replaced atomically, and a run locks the directory.
final class TrainingDirectory {
    private static let magic = "bored checkpoint 1"

    let path: String
    private let job: TrainingJob
    private let identity: [(name: String, value: String)]
    private let lock: FileLock

    private var checkpoint: String { file("checkpoint") }

    init(_ path: String, for job: TrainingJob) throws(CommandError) {
        (self.path, self.job, identity) = (path, job, job.identity)
        guard Files.byteCount(path) == nil else {
            throw CommandError("\(path) is a file, but --output takes a directory.")
        }
        let taken: FileLock?
        do throws(SystemError) {
            try Files.makeDirectory(path)
            taken = FileLock(try File(path + "/.bored-train", O_RDWR | O_CREAT | O_NOFOLLOW))
        } catch {
            throw .cannotWrite(error, in: path)
        }
        guard let taken else {
            throw CommandError(
                "Another bored train is writing to \(path). Wait for it to finish, or use a "
                    + "different --output.")
        }
        lock = taken
    }

    func file(_ name: String) -> String { path + (path.hasSuffix("/") ? "" : "/") + name }

    func write(_ bytes: [UInt8], as name: String) throws(CommandError) {
        do throws(SystemError) { try Files.write(bytes, to: file(name)) } catch {
            throw .cannotWrite(error, in: path)
        }
    }

    // MARK: checkpoints

    /// The state to start from: the checkpoint's, or a new one. Throws if the directory belongs to
    /// another run.
    func initialState() throws(CommandError) -> TrainingState {
        var state = TrainingState(job.plan.settings, shape: job.shape)
        let saved: [UInt8]?
        do { saved = try Files.read(checkpoint, limit: Limits.checkpointByteCount) } catch {
            throw CommandError("Cannot read \(checkpoint): \(error.reason).")
        }
        guard var bytes = saved else {
            let names = [AdapterExport.safetensorsName, AdapterExport.ggufName]
            guard names.contains(where: { Files.byteCount(file($0)) != nil }) else { return state }
            throw CommandError("\(path) already has an adapter. Use a different --output.")
        }
        let hash = Array(bytes.suffix(32))
        bytes.removeLast(hash.count)
        var reader = ByteReader(bytes)
        var changed: [String] = []
        do throws(WireError) {
            guard SHA256.hash(bytes) == hash, try reader.readString(limit: 64) == Self.magic else {
                throw .invalid
            }
            for (name, value) in identity {
                let old = try reader.readString(limit: 256)
                if old != value { changed.append(name.hasPrefix("-") ? "\(name) \(old)" : name) }
            }
            if changed.isEmpty { try state.restore(from: &reader, job.plan) }
        } catch {
            throw CommandError(
                "\(checkpoint) is damaged or from another program. To start again, use a "
                    + "different --output.")
        }
        guard !changed.isEmpty else { return state }
        // The examples are hashed after tokenizing and splitting, so they differ with those too.
        if changed.contains(where: {
            $0.hasPrefix("--seed") || $0.hasPrefix("--held") || $0 == "model"
        }) {
            changed.removeAll { $0 == "examples" }
        }
        let parts = changed.map {
            $0 == "model" ? "another model" : $0 == "examples" ? "other examples" : $0
        }
        throw CommandError(
            "\(path) holds a different run, with \(parts.joined(separator: ", ")). Use a "
                + "different --output, or delete that run's files.")
    }

    func save(_ state: TrainingState) throws(CommandError) {
        var writer = ByteWriter(reserving: 12 * state.adapter.parameters.count + 65_536)
        writer.writeString(Self.magic)
        for (_, value) in identity { writer.writeString(value) }
        state.write(into: &writer)
        writer.write(SHA256.hash(writer.bytes))
        try write(writer.bytes, as: "checkpoint")
    }

    /// Frees the directory for a run with other settings.
    func removeCheckpoint() { try? Files.remove(checkpoint) }

    /// Writes the losses as a picture and as a table.
    func save(_ history: LossHistory) throws(CommandError) {
        let curve = LossCurve(history, stepCount: job.plan.stepCount)
        try write(Array(curve.svg.utf8), as: "loss.svg")
        try write(Array(curve.csv.utf8), as: "loss.csv")
    }
}

extension Limits {
    /// The size of a training checkpoint: an adapter, AdamW's two moments, and the losses.
    fileprivate static let checkpointByteCount =
        12 * adapterParameterCount + 16 * trainingStepCount + 65_536
}
