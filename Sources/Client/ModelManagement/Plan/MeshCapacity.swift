import Identity
import MeshNode
public import MeshSession
import ModelMeasurement
import Placement
import Platform
public import Primitives
import Runtime
import Store
import Transformers
import Wire

/// The nodes that could hold a new model: those that `bored health` shows, or else this computer.
public struct MeshCapacity {
    private var nodes: [PlanNode]
    /// This computer's memory for weights when it runs a model alone.
    let localMemoryByteCount: Int
    /// For each node ID, the models that the node holds and the memory that each takes there.
    private var holdings: [String: [(model: Digest, byteCount: Int)]] = [:]
    /// The IDs of the nodes that state no software version. They predate manifest version 3.
    private var olderIDs: Set<String> = []
    /// The IDs of the nodes that state version 0.1.0. They predate manifest version 5.
    private var firstVersionIDs: Set<String> = []

    /// A household's computers, if they take layouts.
    private var computers: [LayoutComputer] = []
    /// The user's computers that are off.
    private(set) var offlineNames: [String] = []

    /// Whether no node was found, so that a model would have to run on this computer.
    var isAlone: Bool { nodes.allSatisfy { $0.id == nil } }

    /// Whether a household's running nodes store some layers of the planned model, but not all.
    var lacksLayers: Bool {
        let count = computers.map(\.capacity.isStored.count).max() ?? 0
        let stored = (0..<count).count { layer in computers.contains { $0.capacity.stores(layer) } }
        return stored > 0 && stored < count
    }

    /// The smallest total of loaded layers whose timing predicts a large model's speed. Fewer
    /// weights stay in the CPU cache.
    private static let telltaleByteCount = 64 << 20

    /// This computer alone.
    public init(localMemoryByteCount: Int) {
        self.localMemoryByteCount = localMemoryByteCount
        nodes = [PlanNode(id: nil, memoryByteCount: localMemoryByteCount)]
    }

    /// Asks the mesh for its nodes, and ends the session. Throws if none of `peers` responds.
    public init(
        surveying session: consuming MeshSession, through peers: BootstrapPeers, timeout: Interval,
        localMemoryByteCount: Int, stored: Digest?, localNode: NodeID?
    ) throws {
        self.init(localMemoryByteCount: localMemoryByteCount)
        let report = try session.health(within: timeout)
        let lines = report?.nodes.filter { $0.state.presence != .leaving } ?? []
        var manifests: [Digest: ModelManifest] = [:]
        for model in lines.flatMap({ $0.state.holdings.map(\.model) }) {
            manifests[model] = session.loop.node.manifest(model)?.manifest
        }
        let model = stored ?? Digest(.zero)
        if session.loop.with({ $0.askCapacities(for: model, at: $1, into: &$2) }) {
            try session.wait(atMost: timeout) { !$0.awaitsCapacities(for: model) }
            computers = session.loop.node.layoutComputers(
                for: model, localNode: localNode, at: SystemClock.now())
        }
        let absences = session.loop.node.names.absences
        offlineNames = absences.filter { $0.presence == .leaving }.map(\.name)
        try session.leave()
        let isInterrupted = session.isInterrupted
        session.finish()
        if isInterrupted { throw ModelManagementError.interrupted }
        guard report != nil else { throw ModelManagementError.noResponse(peers) }
        guard !lines.isEmpty else { return }
        nodes = lines.map { Self.node($0, manifests, isLocal: $0.state.id == localNode) }
        olderIDs = Set(lines.filter { $0.software == nil }.map(\.state.id.description))
        firstVersionIDs = Set(
            lines.filter { $0.software?.release == "0.1.0" }.map(\.state.id.description))
        for line in lines {
            holdings[line.state.id.description] = line.state.holdings.map { holding in
                (holding.model, manifests[holding.model]?.byteCount(of: holding.layers) ?? 0)
            }
        }
    }

    /// The IDs of the mesh's nodes that are too old for a model's architecture, its weight formats
    /// or its vision encoder.
    func outdatedIDs(for model: PlannedModel) -> Set<String> {
        let version = model.outline.manifestVersion
        return version < 3 ? [] : version < 5 ? olderIDs : olderIDs.union(firstVersionIDs)
    }

    /// The mesh's nodes for planning a model. A stored model's own layers do not count as occupied
    /// memory, and a node that can't run the model offers none.
    func nodes(for model: PlannedModel) -> [PlanNode] {
        nodes.map { node in
            var node = node
            if outdatedIDs(for: model).contains(node.id ?? "") { node.memoryByteCount = 0 }
            let own = holdings[node.id ?? ""]?.first { $0.model == model.digest }?.byteCount ?? 0
            // Nodes report their used memory in whole mebibytes, rounded up.
            let other = node.otherModelsByteCount - own
            node.otherModelsByteCount = own > 0 && other < 1 << 20 ? 0 : other
            return node
        }
    }

    /// The most tokens that a request has room for: in a household on the widest layout, and
    /// otherwise on the given stages.
    func positionCount(of model: PlannedModel, on stages: [MeshPlan.Stage]) -> Int {
        if let planner = planner(for: model), planner.layout(for: 0) != nil {
            return planner.positionCountMaximum
        }
        return stages.map { stage in
            let weights = stage.layers.reduce(0) { $0 + model.pieceByteCounts[1 + $1] }
            // A default offer is at most 3/4 of the memory, and leaves KV caches another 1/10.
            let offer = stage.node.memoryByteCount
            let assumed = UInt64(min(offer, max(0, offer - weights) + offer / 15 * 2))
            let stated = computers.first { $0.id.description == stage.node.id }?.capacity
            let room = stated?.cacheByteCount(beside: UInt64(weights)) ?? assumed
            let layers = LayerRange(stage.layers.lowerBound, stage.layers.upperBound)
            return LayoutPlanner.positionCount {
                RequestKVCache.byteCount(
                    shape: model.outline.shape, layers: layers, positionCount: $0) <= room
            }
        }.min() ?? 0
    }

    private func planner(for model: PlannedModel) -> LayoutPlanner? {
        let (shape, nodes) = (model.outline.shape, nodes(for: model))
        let sizes = model.pieceByteCounts.dropFirst().prefix(shape.layerCount).map { UInt64($0) }
        var computers = computers.filter { computer in
            nodes.contains { $0.id == computer.id.description }
        }
        let local = computers.firstIndex(where: \.isLocal)
        // A model that no node stores yet is about to be pulled here.
        if let local, !computers.contains(where: { $0.capacity.isStored.contains(true) }) {
            computers[local].capacity.isStored = sizes.map { _ in true }
        }
        guard sizes.reduce(0, +) >= Layout.leastByteCount, sizes.count == shape.layerCount,
            !computers.isEmpty
        else { return nil }
        return LayoutPlanner(computers) { shape.needs(ofLayers: sizes, positionCount: $0) ?? [] }
    }

    /// The layout that a request from this computer would give a model in a household, if any.
    func layout(of model: PlannedModel, here: ComputeSpeed?) -> MeshPlan? {
        guard let layout = planner(for: model)?.layout(for: 0) else { return nil }
        let (nodes, local) = (nodes(for: model), computers.firstIndex(where: \.isLocal))
        return MeshPlan(
            layout.stages.compactMap { stage in
                guard var node = nodes.first(where: { $0.id == stage.id.description }),
                    let computer = computers.first(where: { $0.id == stage.id })
                else { return nil }
                if node.bytesPerSecond == nil, let here, let local {
                    let ratio =
                        Double(computer.capacity.weightsPerSecond + 1)
                        / Double(computers[local].capacity.weightsPerSecond + 1)
                    node.bytesPerSecond = here.bytesPerSecond * ratio
                }
                return MeshPlan.Stage(node: node, layers: stage.layers.range)
            })
    }

    private static func node(
        _ line: HealthReport.NodeLine, _ manifests: [Digest: ModelManifest], isLocal: Bool
    ) -> PlanNode {
        let state = line.state
        var node = PlanNode(id: state.id.description, memoryByteCount: state.memoryMebibytes << 20)
        (node.name, node.isLocal) = (line.name, isLocal)
        node.busyReason = state.isWorking ? nil : state.presence.word
        node.otherModelsByteCount = state.memoryUsedMebibytes << 20
        // A node that did not answer a ping in time is at least that far away.
        node.roundTripSeconds = (line.roundTrip ?? Limits.healthReachTime).seconds
        node.uplinkBytesPerSecond = line.uplink.map { Double($0.bytesPerSecond) }
        // A node reports the time per layer of its slowest model.
        let layerByteCount = state.holdings.compactMap { holding -> Double? in
            guard let manifest = manifests[holding.model],
                manifest.byteCount(of: holding.layers) >= telltaleByteCount
            else { return nil }
            return manifest.decodeByteCount(perLayerOf: holding.layers)
        }.max()
        if let layerByteCount, layerByteCount > 0, state.layerMicroseconds > 0 {
            node.bytesPerSecond = layerByteCount / (Double(state.layerMicroseconds) / 1e6)
        }
        return node
    }
}

extension ModelManifest {
    /// The size of a range of the model's layers, ignoring layers that the model does not have.
    fileprivate func byteCount(of layers: LayerRange) -> Int {
        let total = layers.range.clamped(to: 0..<layerCount).reduce(0.0) { sum, layer in
            sum + Double(piece(ofLayer: layer).byteCount)
        }
        return Int(min(total, 0x1p60))
    }

    /// The mean bytes of weights that one generated token reads in each of a range of the model's
    /// layers; nil if this version cannot read the model's shape.
    fileprivate func decodeByteCount(perLayerOf layers: LayerRange) -> Double? {
        guard let shape = try? ModelShape(decoding: shape) else { return nil }
        let range = layers.range.clamped(to: 0..<min(layerCount, shape.layerCount))
        let total = range.reduce(0.0) { sum, index in
            let byteCount = Int(clamping: piece(ofLayer: index).byteCount)
            let layout = PieceLayout.layer(index, of: shape)
            return sum
                + ModelWorkload.Layer(index, of: shape, layout, byteCount: byteCount)
                .decodeByteCount
        }
        return total / Double(max(1, range.count))
    }
}
