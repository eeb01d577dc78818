import Adapters
import Checkpoints
import Circle
import Identity
import MeshSession
import Platform
import Primitives
import Store
import TaskRunning
import TextGeneration
import Tokenizers
import Training
import Transformers
import Wire
import Workloads

/// Checks the model, the examples and the options of `bored train` before any work starts.
extension TrainingJob {
    /// Opens the model that the command names, and reads the examples. A path is imported first.
    init(
        _ settings: Settings, _ wanted: TrainingSettings, examples: [String], local: ClientSettings
    )
        throws
    {
        let word = settings.operands[0]
        try settings.copyFromFleet(word) { $0.kind == .chat }
        if EmbeddedModel.isMeant(by: word), try local.store.model(named: word) == nil {
            try EmbeddedModel.add(to: local.store, keys: local.storeKeys)
        }
        // Files are checked first, since importing them takes minutes and space.
        if try local.store.model(named: word) == nil, let files = try? ModelFiles.open(word),
            let shape = try? ModelShape(files)
        {
            try Self.requireTrainable(shape, named: word)
        }
        let name = try local.store.nameOfModel(word, keys: local.storeKeys)
        guard let stored = try local.store.model(named: name) else {
            throw CommandError(
                "Model '\(word)' is not in the store. See bored model list, or add it with bored "
                    + "model get.")
        }
        let manifest = stored.manifest
        let shape = try ModelShape(decoding: manifest.shape)
        try Self.requireTrainable(shape, named: manifest.name)
        guard stored.isComplete[...manifest.layerCount].allSatisfy({ $0 }) else {
            throw CommandError(
                "The store has only some layers of \(manifest.name). Add the rest with bored model "
                    + "get or bored model import.")
        }
        let model = try TextModel(manifest, store: local.store)
        var wanted = wanted
        let start = try Self.start(settings, for: model, adapting: &wanted)
        var reader = try ExampleReader(settings, for: model)
        let plan = try reader.plan(wanted, examples: examples)
        self.init(manifest, shape: shape, plan: plan)
        (self.start, earlierReading) = (start, reader.earlierReading)
        modelType = local.store.modelType(of: manifest.digest)
        // PEFT loads the base model from a repository or a directory.
        let isDirectory = modelType != nil && Files.isDirectory(word)
        baseName =
            local.store.repository(of: manifest.digest)
            ?? (isDirectory ? Files.realPath(word) : manifest.name)
        try checkLimits()
    }

    private static func requireTrainable(_ shape: ModelShape, named name: String) throws {
        guard let obstacle = TrainableModel.obstacle(in: shape) else { return }
        throw CommandError(
            "Cannot train \(name), because \(obstacle). Use a dense Llama, Mistral, Qwen2, Qwen3, "
                + "SmolLM, Granite or Gemma model.")
    }

    /// Loads the adapter that `--adapter` names, and gives the run its rank, alpha and targets.
    private static func start(
        _ settings: Settings, for model: TextModel, adapting wanted: inout TrainingSettings
    ) throws -> Adapter? {
        guard settings.typedNames.contains(.adapter), let path = settings.string(.adapter) else {
            return nil
        }
        let file = try AdapterFiles.open(path)
        let adapter: Adapter
        do {
            adapter = try Adapter(file, for: model.ends.shape, tokenizer: model.tokenizer.model)
        } catch {
            throw CommandError("Cannot continue from \(path). \(error)")
        }
        let layout = adapter.layout
        guard layout.rank <= Limits.loraRank, (0.01...4_096).contains(adapter.alpha) else {
            throw CommandError(
                "Cannot continue from \(path), because its rank is above \(Limits.loraRank) or its "
                    + "alpha is out of range. Merge it with bored model import --adapter, and "
                    + "train the merged model.")
        }
        let agreements: [(OptionName, Bool)] = [
            (.rank, wanted.rank == layout.rank), (.alpha, wanted.alpha == adapter.alpha),
            (.targets, wanted.targets == Set(layout.targets)),
        ]
        for (name, agrees) in agreements where !agrees && settings.isSet(name) {
            throw UsageError("--\(name) differs from that of \(path). Leave it out.")
        }
        (wanted.rank, wanted.alpha) = (layout.rank, adapter.alpha)
        wanted.targets = Set(layout.targets)
        return adapter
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
