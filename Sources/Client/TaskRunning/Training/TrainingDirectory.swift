import Adapters
import Glibc
import Identity
import Platform
import Primitives
import TaskRunning
import Training
import Wire

/// The output directory of `bored train`: the finished adapter, the loss curve and the checkpoint.
/// Every file is replaced atomically, and a run locks the directory.
final class TrainingDirectory: TrainingStorage {
    let path: String
    private let job: TrainingJob
    private let format: TrainingCheckpoint
    private let lock: FileLock

    private var checkpoint: String { file("checkpoint") }

    init(_ path: String, for job: TrainingJob) throws(CommandError) {
        (self.path, self.job, format) = (path, job, TrainingCheckpoint(for: job))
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

    private func write(_ bytes: [UInt8], as name: String) throws(CommandError) {
        do throws(SystemError) { try Files.write(bytes, to: file(name)) } catch {
            throw .cannotWrite(error, in: path)
        }
    }

    // MARK: checkpoints

    /// The state in the checkpoint, or nil if there is none. Throws if the directory belongs to
    /// another run.
    func savedState() throws(CommandError) -> TrainingState? {
        var saved: [UInt8]?
        do { saved = try Files.read(checkpoint, limit: TrainingCheckpoint.byteCountMaximum) } catch
        {
            throw CommandError("Cannot read \(checkpoint): \(error.reason).")
        }
        guard let bytes = saved.take() else {
            let names = [AdapterExport.safetensorsName, AdapterExport.ggufName]
            guard names.contains(where: { Files.byteCount(file($0)) != nil }) else { return nil }
            throw CommandError("\(path) already has an adapter. Use a different --output.")
        }
        var changed: [String]
        do throws(TrainingCheckpoint.Problem) { return try format.decode(bytes) } catch {
            guard case .otherRun(let parts) = error else {
                throw CommandError(
                    "\(checkpoint) is damaged or from another program. To start again, use a "
                        + "different --output.")
            }
            changed = parts.map { $0.name.hasPrefix("-") ? "\($0.name) \($0.value)" : $0.name }
        }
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

    func saveCheckpoint(_ state: TrainingState) throws(CommandError) {
        try write(format.encode(state), as: "checkpoint")
        try save(state.history)
    }

    /// Frees the directory for a run with other settings.
    func discardCheckpoint(keeping history: LossHistory) throws(CommandError) {
        try? Files.remove(checkpoint)
        try save(history)
    }

    /// Writes the adapter of a complete run, and returns the SHA-256 of its safetensors file.
    func save(_ adapter: Adapter) throws(CommandError) -> String {
        var hash = ""
        let export = AdapterExport(adapter, shape: job.shape, baseName: job.manifest.name)
        for (name, bytes) in export.files() {
            try write(bytes, as: name)
            if name == AdapterExport.safetensorsName { hash = hexadecimal(SHA256.hash(bytes)) }
        }
        return hash
    }

    /// Writes the losses as a picture and as a table.
    private func save(_ history: LossHistory) throws(CommandError) {
        let curve = LossCurve(history, stepCount: job.plan.stepCount)
        try write(Array(curve.svg.utf8), as: "loss.svg")
        try write(Array(curve.csv.utf8), as: "loss.csv")
    }
}
