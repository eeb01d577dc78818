public import ModelMeasurement
import Primitives

/// A node that could hold layers of a model, as `bored model plan` sees it.
public struct PlanNode: Hashable, Sendable {
    /// The node's ID in hexadecimal; nil for this computer when it runs no node.
    public var id: String?
    /// The name by which the user's fleet knows the node.
    public var name: String?
    /// Whether the node runs on this computer, whose speed the plan measures.
    public var isLocal = false
    /// Why a node takes no work at present, such as `user active`; nil if it is idle.
    public var busyReason: String?
    /// The memory that a node offers for weights, and how much of it other models occupy.
    public var memoryByteCount: Int
    public var otherModelsByteCount = 0
    /// How fast a node reads weights while generating, in bytes per second; nil if it holds no
    /// model that is large enough to tell.
    public var bytesPerSecond: Double?
    public var roundTripSeconds = 0.0
    /// A node's own measurement of its uplink, in bytes per second; nil if it has none.
    public var uplinkBytesPerSecond: Double?

    public init(id: String?, memoryByteCount: Int) {
        self.id = id
        self.memoryByteCount = memoryByteCount
    }
}

/// Decides which nodes would hold which of a model's layers, or how much memory is missing.
public struct MeshPlan: Hashable, Sendable {
    /// A node and the contiguous range of a model's layers that it would hold.
    public struct Stage: Hashable, Sendable {
        public var node: PlanNode
        public var layers: Range<Int>
    }

    public private(set) var stages: [Stage] = []
    /// The size of the model's layers that no node has room for.
    public private(set) var missingByteCount: Int

    public var fits: Bool { missingByteCount == 0 }

    /// Finds the placement of a model that generates fastest, using busy nodes only if the idle
    /// ones are not enough. If the model does not fit, finds the placement that holds most of it.
    ///
    /// - Parameter speed: this computer's speed, which is assumed for unmeasured nodes. Without it,
    ///   any placement that fits is returned.
    public init(_ model: ModelWorkload, nodes: [PlanNode], speed: ComputeSpeed? = nil) {
        func seconds(_ plan: MeshPlan) -> Double {
            guard let speed, plan.fits else { return 0 }
            return 1 / SpeedForecast(model, stages: plan.stages, here: speed).generation
        }
        let idle = nodes.filter { $0.busyReason == nil }
        self.init(model, packing: [])
        for group in [idle, nodes] where !fits {
            let plans = Self.orders(of: group, speed).map { MeshPlan(model, packing: $0) }
            let ranks = plans.map { ($0.missingByteCount, seconds($0), $0.stages.count) }
            if let best = plans.indices.min(by: { ranks[$0] < ranks[$1] }) { self = plans[best] }
        }
    }

    init(_ stages: [Stage]) { (self.stages, missingByteCount) = (stages, 0) }

    /// Gives each node in turn as many of a model's remaining layers as its memory holds.
    private init(_ model: ModelWorkload, packing nodes: [PlanNode]) {
        var end = 0
        for node in nodes where stages.count < Limits.chainStageCount {
            let first = end
            var free = node.memoryByteCount
            while end < model.layers.count, model.layers[end].byteCount <= free {
                free -= model.layers[end].byteCount
                end += 1
            }
            if end > first { stages.append(Stage(node: node, layers: first..<end)) }
        }
        missingByteCount = model.byteCount(of: end..<model.layers.count)
    }

    /// The orders in which to try packing layers onto nodes: largest, fastest and nearest first.
    /// Each node also gets a turn in first place, because a model's first layers may be smaller.
    private static func orders(of nodes: [PlanNode], _ speed: ComputeSpeed?) -> [[PlanNode]] {
        let usual = speed?.bytesPerSecond ?? 0
        let largest = nodes.sorted { $0.memoryByteCount > $1.memoryByteCount }
        let fastest = largest.sorted { $0.bytesPerSecond ?? usual > $1.bytesPerSecond ?? usual }
        let nearest = largest.sorted { $0.roundTripSeconds < $1.roundTripSeconds }
        return [largest, fastest, nearest].flatMap { order in
            order.indices.prefix(Limits.chainStageCount).map { first in
                var others = order
                let node = others.remove(at: first)
                return [node] + others
            }
        }
    }
}
