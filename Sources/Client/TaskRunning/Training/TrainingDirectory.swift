public import Adapters
import Identity
import Platform
import Primitives
public import Training
import Wire

/// The output directory of `bored train`: the latest adapter and the best one, the loss curve and
/// the checkpoint. Every file is replaced atomically, and a run locks the directory.
public final class TrainingDirectory: TrainingStorage {
    private static let adapterNames = [
        AdapterExport.configurationName, AdapterExport.safetensorsName, AdapterExport.ggufName,
    ]

    public let path: String
    private let job: TrainingJob
    private let format: TrainingCheckpoint
    private let lock: FileLock

    private var checkpoint: String { file("checkpoint") }

    public init(_ path: String, for job: TrainingJob) throws(OutputError) {
        (self.path, self.job, format) = (path, job, TrainingCheckpoint(for: job))
        let output = ResumableOutput(path: path, command: "bored train")
        try output.makeDirectory()
        lock = try output.lockDirectory(through: ".bored-train")
    }

    /// Throws if a directory has another run's checkpoint. It creates no directory.
    public static func check(_ path: String, for job: TrainingJob) throws(OutputError) {
        guard !path.isEmpty, Files.byteCount(path + "/checkpoint") != nil else { return }
        _ = try TrainingDirectory(path, for: job).savedState()
    }

    func file(_ name: String) -> String { path + (path.hasSuffix("/") ? "" : "/") + name }

    private func write(_ bytes: [UInt8], as name: String) throws(OutputError) {
        do throws(SystemError) { try Files.write(bytes, to: file(name)) } catch {
            throw OutputError(error, inDirectory: path)
        }
    }

    // MARK: checkpoints

    /// The state in the checkpoint, or nil if there is none. Throws if the directory belongs to
    /// another run.
    public func savedState() throws(OutputError) -> TrainingState? {
        var saved: [UInt8]?
        do { saved = try Files.read(checkpoint, limit: TrainingCheckpoint.byteCountMaximum) } catch
        {
            throw OutputError.unusable("Cannot read \(checkpoint): \(error.reason).")
        }
        guard let bytes = saved.take() else {
            guard
                Self.adapterNames.dropFirst().contains(where: { Files.byteCount(file($0)) != nil })
            else { return nil }
            throw OutputError.unusable("\(path) already has an adapter. Use a different --output.")
        }
        var changed: [String]
        do throws(TrainingCheckpoint.Problem) { return try format.decode(bytes) } catch {
            guard case .otherRun(let parts) = error else {
                throw OutputError.unusable(
                    "\(checkpoint) is damaged or from another program. To start again, use a "
                        + "different --output.")
            }
            changed = parts.map { $0.name.hasPrefix("-") ? "\($0.name) \($0.value)" : $0.name }
        }
        let mayBeReadDifferently =
            changed.contains("examples")
            && !changed.contains { $0.hasPrefix("--seed") || $0 == "model" }
        if mayBeReadDifferently, !job.earlierReading.isEmpty {
            throw OutputError.unusable(
                "\(path) holds a run with other examples. "
                    + job.earlierReading.joined(separator: " ")
                    + " To start again, use a different --output.")
        }
        // The examples are hashed after tokenizing and splitting, so they differ with those too.
        if changed.contains(where: {
            $0.hasPrefix("--seed") || $0.hasPrefix("--held") || $0 == "model"
        }) {
            changed.removeAll { $0 == "examples" }
        }
        let parts = changed.map {
            $0 == "model" ? "another model or --adapter" : $0 == "examples" ? "other examples" : $0
        }
        throw OutputError.unusable(
            "\(path) holds a different run, with \(parts.joined(separator: ", ")). Use a "
                + "different --output, or delete that run's files.")
    }

    public func saveCheckpoint(_ state: TrainingState) throws(OutputError) {
        // A run that resumes from its last checkpoint writes only the adapter again.
        try save(state.history)
        try write(format.encode(state), as: "checkpoint")
        try save(state.adapter)
    }

    /// The directory with the adapter that has had the lowest held-out loss.
    public var bestPath: String { file("best") }

    public func saveBest(_ state: TrainingState) throws(OutputError) {
        try ResumableOutput(path: bestPath, command: "bored train").makeDirectory()
        try save(state.adapter, in: "best/")
    }

    /// Deletes the best adapter of a run that left no checkpoint, so that it does not pass for this
    /// run's. It stays if this run starts from it.
    public func discardBest(unlessAt start: String?) {
        let folder = Files.realPath(bestPath)
        if let start, (Files.realPath(start) + "/").hasPrefix(folder + "/") { return }
        for name in Self.adapterNames { try? Files.remove(file("best/" + name)) }
        if Files.isDirectory(bestPath), Files.list(bestPath).isEmpty { Files.removeAll(bestPath) }
    }

    /// Frees the directory for a run with other settings.
    public func discardCheckpoint(keeping history: LossHistory) throws(OutputError) {
        for name in Self.adapterNames + ["checkpoint"] { try? Files.remove(file(name)) }
        try save(history)
    }

    /// Writes an adapter, and returns the SHA-256 of its safetensors file.
    @discardableResult
    public func save(_ adapter: Adapter, in folder: String = "") throws(OutputError) -> String {
        var hash = ""
        let export = AdapterExport(
            adapter, shape: job.shape, baseName: job.baseName, modelType: job.modelType)
        for (name, bytes) in export.files() {
            try write(bytes, as: folder + name)
            if name == AdapterExport.safetensorsName { hash = hexadecimal(SHA256.hash(bytes)) }
        }
        return hash
    }

    /// Writes the losses as a picture and as a table.
    private func save(_ history: LossHistory) throws(OutputError) {
        let curve = LossCurve(history, stepCount: job.plan.stepCount)
        try write(Array(curve.svg.utf8), as: "loss.svg")
        try write(Array(curve.csv.utf8), as: "loss.csv")
    }
}
