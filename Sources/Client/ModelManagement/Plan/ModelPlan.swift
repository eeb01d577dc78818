import Downloads
public import ModelMeasurement
import Primitives
public import Store
import Transformers

/// The result of planning one model on a mesh.
public struct ModelPlan: Sendable {
    public let model: PlannedModel
    public let placement: MeshPlan
    /// The model's expected speed; nil if it does not fit, generates no text or was not timed.
    public let speed: SpeedForecast?
    /// The expected tokens per second with tensor parallelism, and the computers that take part.
    /// Nil if that would gain nothing.
    public private(set) var group: (generation: Double, memberCount: Int)?
    /// The most tokens that a request has memory for; nil if the model does not fit or generates
    /// no text.
    public let usableContextLength: Int?
    /// A slower way to run a model that does not fit, if there is one.
    public let diskOffer: DiskOffer?
    private let nodes: [PlanNode]
    /// The number of a mesh's nodes that are too old to run the planned model.
    public let outdatedCount: Int
    public let isAlone: Bool
    /// The user's computers that the plan leaves out because they are off.
    public let offlineNames: [String]
    /// Whether the model is a stored one, of which the running nodes have only a part.
    public let lacksLayers: Bool

    /// Places a model on a mesh. An embedding model or a reranker is planned for this computer
    /// alone, because it always runs whole.
    ///
    /// - Parameter measure: returns this computer's speed for a model; nil to estimate no speed.
    public init(
        _ model: PlannedModel, on mesh: MeshCapacity,
        measure: ((ModelOutline) throws -> ComputeSpeed)?
    ) throws {
        let isLocal = !model.outline.shape.generatesText
        let mesh = isLocal ? MeshCapacity(localMemoryByteCount: mesh.localMemoryByteCount) : mesh
        let workload = model.workload
        self.model = model
        let nodes = mesh.nodes(for: model)
        self.nodes = nodes
        outdatedCount = mesh.outdatedIDs(for: model).count
        (isAlone, offlineNames) = (mesh.isAlone, mesh.offlineNames)
        lacksLayers = mesh.lacksLayers
        let isTimed = !isLocal && MeshPlan(workload, nodes: nodes).fits
        let here = isTimed ? try measure?(model.outline) : nil
        let placement =
            mesh.layout(of: model, here: here) ?? MeshPlan(workload, nodes: nodes, speed: here)
        self.placement = placement
        let longest = min(model.outline.shape.contextLength, Limits.longCachePositionCount)
        usableContextLength =
            placement.fits && !isLocal
            ? min(longest, mesh.positionCount(of: model, on: placement.stages)) : nil
        speed = here.map { SpeedForecast(workload, stages: placement.stages, here: $0) }
        diskOffer =
            placement.fits || isLocal || mesh.lacksLayers
            ? nil
            : try DiskOffer(workload, shape: model.outline.shape, nodes: nodes) {
                try measure?(model.outline)
            }
        guard let here, let speed else { return }
        let forecast = GroupForecast(workload, stages: placement.stages, nodes: nodes, here: here)
        let generation = 1 / (1 / speed.generation - forecast.savedSeconds)
        if generation >= 1.05 * speed.generation { group = (generation, forecast.memberCount) }
    }

    public var option: QuantizationOption {
        let byteCount = model.remote?.byteCount ?? model.byteCount - model.outline.visionByteCount
        var option = QuantizationOption(
            bitsPerWeight: 8 * Double(byteCount) / Double(max(1, model.outline.parameterCount)),
            missingByteCount: placement.missingByteCount, tokensPerSecond: speed?.generation)
        let bits = model.outline.quantisation.drop { !$0.isNumber }.prefix(while: \.isNumber)
        option.hasNarrowFormat = Int(bits) ?? 4 < 4
        return option
    }

    /// The drafter that suits the model and its expected speedup.
    public func drafter(in store: ModelStore?) -> (drafter: SuitableDrafter, speedup: Double)? {
        let drafter = SuitableDrafter(for: model, in: store, isLocal: isAlone || nodeCount == 1)
        guard let speed, let drafter else { return nil }
        return (drafter, speed.speedup(drafterByteCount: drafter.tokenByteCount))
    }

    public var offeredByteCount: Int { nodes.reduce(0) { $0 + $1.memoryByteCount } }
    public var nodeCount: Int { nodes.count }

    public func byteCount(of layers: Range<Int>) -> Int {
        layers.reduce(0) { $0 + model.pieceByteCounts[1 + $1] }
    }

    /// Whether a stage's layers fit only because its node reads experts from disk.
    public func readsExperts(_ stage: MeshPlan.Stage) -> Bool {
        byteCount(of: stage.layers) > stage.node.memoryByteCount
    }

    /// Whether a stage's node must unload other models to hold its layers.
    public func displacesOthers(_ stage: MeshPlan.Stage) -> Bool {
        let memory = stage.node.memoryByteCount
        return min(byteCount(of: stage.layers), memory) > memory - stage.node.otherModelsByteCount
    }
}
