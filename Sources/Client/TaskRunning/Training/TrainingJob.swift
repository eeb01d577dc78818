public import Adapters
import Identity
import Primitives
public import Tasks
public import Training
public import Transformers
public import Wire
import Workloads

/// The model, the examples and the plan of a training run.
public struct TrainingJob: Sendable {
    public let manifest: ModelManifest
    public let shape: ModelShape
    public let plan: TrainingPlan
    /// The adapter that the run continues from. The plan has its rank, alpha and targets.
    public var start: Adapter?
    /// What the adapter's files call the model.
    public var baseName: String
    /// The `model_type` of the model's Hugging Face files, if it is known.
    public var modelType: String?
    /// Sentences on how an earlier release read the same files, if it got other examples from them.
    public var earlierReading: [String] = []

    public init(_ manifest: ModelManifest, shape: ModelShape, plan: TrainingPlan) {
        (self.manifest, self.shape, self.plan, baseName) = (manifest, shape, plan, manifest.name)
    }

    var firstState: TrainingState { TrainingState(plan.settings, shape: shape, from: start) }

    public var program: TaskProgram {
        TaskProgram(kind: TrainingWorkload.kind, digest: manifest.digest)
    }

    /// Everything that determines a run's adapter, under the names that the user knows.
    var identity: [(name: String, value: String)] {
        var writer = ByteWriter()
        for part in [plan.training, plan.heldOut] { TrainingTask.write(part, into: &writer) }
        let own = plan.settings
        let startHash = start.map {
            hexadecimal(SHA256.hash(AdapterExport($0, shape: shape, baseName: "").safetensors()))
        }
        return [
            ("model", manifest.digest.description + (startHash ?? "")), ("--seed", "\(own.seed)"),
            ("--held-out", "\(plan.heldOut.count)"),
            ("examples", hexadecimal(SHA256.hash(writer.bytes))), ("--steps", "\(plan.stepCount)"),
            ("--batch-size", "\(own.batchSize)"), ("--tasks", "\(own.taskCount)"),
            ("--local-steps", "\(own.localStepCount)"), ("--learning-rate", "\(own.learningRate)"),
            ("--rank", "\(own.rank)"), ("--alpha", "\(own.alpha)"),
            ("--targets", own.targets.map(\.moduleName).sorted().joined(separator: ",")),
        ]
    }
}
