import Adapters
import Circle
import Datasets
import Glibc
import Identity
import MeshSession
import Platform
import Primitives
import Store
import TaskRunning
import TextGeneration
import Training
import Transformers
import Wire
import Workloads

/// Checks the model, the examples and the options of `bored train` before any work starts.
extension TrainingJob {
    /// Opens the model that the command names, and reads the examples. A path is imported first.
    init(_ settings: Settings, _ wanted: TrainingSettings, examples: String, local: ClientSettings)
        throws
    {
        let word = settings.operands[0]
        try settings.copyFromFleet(word) { $0.kind == .chat }
        if EmbeddedModel.isMeant(by: word), try local.store.model(named: word) == nil {
            try EmbeddedModel.add(to: local.store, keys: local.storeKeys)
        }
        let name = try local.store.nameOfModel(word, keys: local.storeKeys)
        guard let stored = try local.store.model(named: name) else {
            throw CommandError(
                "Model '\(word)' is not in the store. See bored model list, or add it with bored "
                    + "model get.")
        }
        let manifest = stored.manifest
        let shape = try ModelShape(decoding: manifest.shape)
        if let obstacle = TrainableModel.obstacle(in: shape) {
            throw CommandError(
                "Cannot train \(manifest.name), because \(obstacle). Use a dense Llama, Mistral, "
                    + "Qwen2, Qwen3 or SmolLM model.")
        }
        guard stored.isComplete[...manifest.layerCount].allSatisfy({ $0 }) else {
            throw CommandError(
                "The store has only some layers of \(manifest.name). Add the rest with bored model "
                    + "get or bored model import.")
        }
        let model = try TextModel(manifest, store: local.store)
        let dataset = try Self.dataset(at: examples, for: model, settings)
        let plan = TrainingPlan(wanted, examples: dataset.examples, groups: dataset.groups)
        self.init(manifest, shape: shape, plan: plan)
        try checkLimits()
    }

    private static func dataset(at path: String, for model: TextModel, _ settings: Settings) throws
        -> Dataset
    {
        let most = min(Limits.exampleTokenCount, model.ends.shape.contextLength)
        let length = try settings.integer("max-length", in: 2...max(2, most)) ?? min(2_048, most)
        let format = try settings.string("format").map { name throws(UsageError) in
            guard let format = DatasetFormat(rawValue: name) else {
                let names = DatasetFormat.allCases.map(\.rawValue).joined(separator: ", ")
                throw UsageError("--format takes one of \(names), not '\(name)'.")
            }
            return format
        }
        let dataset: Dataset
        do {
            dataset = try Dataset(
                try read(path), name: path, model: DatasetModel(model), maximumLength: length,
                format: format)
        } catch let error as DatasetError {
            throw CommandError(TerminalText.shown(error.description))
        }
        for line in dataset.badLines { Console.note(TerminalText.shown(line.description)) }
        let bad = counted(dataset.badLineCount, "line")
        guard dataset.badLineCount == 0 || settings.flag("skip-bad-lines") else {
            throw CommandError(
                "\(bad) of \(path) can't be used. Correct the file, or add --skip-bad-lines.")
        }
        if dataset.badLineCount > 0 { Console.note("(skipping \(bad))") }
        for note in dataset.notes { Console.note(TerminalText.shown(note)) }
        Console.note("(read \(counted(dataset.examples.count, "example")): \(dataset.format))")
        return dataset
    }

    private static func read(_ path: String) throws(CommandError) -> [UInt8] {
        guard !Files.isDirectory(path) else {
            throw CommandError("\(path) is a directory, but --examples takes one file.")
        }
        let bytes: [UInt8]?
        do {
            bytes = try Files.read(
                path == "-" ? "/dev/stdin" : path, limit: Limits.datasetByteCount)
        } catch  where error.code == EFBIG {
            throw CommandError(
                "\(path) is larger than \(size(UInt64(Limits.datasetByteCount))). Use a part of it."
            )
        } catch {
            throw CommandError("Cannot read \(path): \(error.reason).")
        }
        guard let bytes else { throw CommandError("No such file: \(path)") }
        return bytes
    }

    private func checkLimits() throws(CommandError) {
        let settings = plan.settings
        let layout = AdapterLayout(shape: shape, rank: settings.rank, targets: settings.targets)
        guard layout.parameterCount <= Limits.adapterParameterCount else {
            let most = Limits.adapterParameterCount / (layout.parameterCount / settings.rank)
            throw CommandError(
                "The adapter would have \(layout.parameterCount) parameters, and the limit is "
                    + "\(Limits.adapterParameterCount). Use --rank \(max(1, most)) or fewer "
                    + "--targets.")
        }
        guard plan.stepCount <= Limits.trainingStepCount else {
            throw CommandError(
                "The run would take \(plan.stepCount) steps, and the limit is "
                    + "\(Limits.trainingStepCount). Use fewer --epochs or a larger --batch-size.")
        }
        guard plan.taskTokenCountMaximum <= Limits.trainingTaskTokenCount else {
            throw CommandError(
                "A task could get \(plan.taskTokenCountMaximum) tokens, and the limit is "
                    + "\(Limits.trainingTaskTokenCount). Use more --tasks, a smaller --batch-size"
                    + (settings.localStepCount > 1 ? " or fewer --local-steps." : "."))
        }
    }
}
