import Platform
import Primitives
import Store
public import Tasks
import Tensors
import Transformers
import Wire

/// Computes a generation task with a plain loop, as `bored audit` needs. Workers run these tasks
/// from their backlogs, on their engines.
public struct GenerationWorkload: Workload {
    public static let kind = GenerationTask.kind

    private let context: WorkloadContext

    public init(_ context: WorkloadContext) { self.context = context }

    public func refusal(of inquiry: TaskInquiry) -> TaskRefusal? {
        guard context.memoryByteLimit == nil else { return .unsupported }
        return context.store.model(inquiry.program.digest)?.hasAllPieces == true
            ? nil : .missingModel
    }

    public func run(_ task: TaskBundle, control: TaskControl) -> TaskOutcome {
        guard let manifest = context.store.model(task.description.program.digest)?.manifest,
            let model = try? load(manifest)
        else { return .gaveUp("the task's model can't be loaded") }
        guard let task = try? GenerationTask(decoding: task.description.parameters),
            let tokens = try? generate(task, with: model, control: control)
        else { return control.isAbandoned ? .stopped : .gaveUp("the task does not suit its model") }
        return .finished(GenerationTask.result(of: tokens))
    }

    public func releaseMemory() {}

    private func load(_ manifest: ModelManifest) throws -> LocalModel {
        let ends = try EmbeddingAndHead(
            try context.store.readPiece(manifest.pieces[0]),
            shape: try ModelShape(decoding: manifest.shape))
        return try LocalModel(
            ends, layerPieces: try manifest.layerPieces.map { try context.store.readPiece($0) })
    }

    private func generate(_ task: GenerationTask, with model: LocalModel, control: TaskControl)
        throws -> [Int]?
    {
        guard task.positionLimit <= model.shape.contextLength else { return nil }
        var constraints: Constraints?
        if !task.constraints.isEmpty {
            var compiler = ConstraintCompiler(try model.ends.makeVocabulary())
            // A worker with cached masks may have finished what a new matcher would give up.
            compiler.effortLimit = .max
            constraints = try compiler.compile(task.constraints)
        }
        let settings = try GenerationSettings(
            orderedWith: task.sampling, constraints, stopIDs: task.stopIDs,
            tokenCount: task.tokenLimit)
        var generation = try Generation(
            promptIDs: task.prompt, settings: settings, vocabularySize: model.shape.vocabularySize,
            contextLength: task.prompt.count + task.tokenLimit,
            firstCachePositionCount: task.positionLimit)
        var run = LocalRun(
            model, kernels: context.kernels, positionCount: task.positionLimit,
            rowCountMaximum: settings.prefillRowCount, precision: task.precision)
        run.run(&generation, pool: control) {
            constraints?.read($0) != false && !control.isAbandoned
        }
        let tokens = Array(generation.answerIDs)
        return task.mayEnd(with: tokens) && !control.isAbandoned ? tokens : nil
    }
}
