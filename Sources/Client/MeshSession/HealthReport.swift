import Circle
public import Identity
public import JSON
public import MeshNode
public import Primitives
import Store
public import Wire

/// A summary of the mesh: the known nodes, and the number of holders of each layer of each model.
public struct HealthReport: Sendable {
    /// One node's state and connectivity in a mesh health report.
    public struct NodeLine: Sendable {
        public var state: NodeState
        /// The node's name, which only its circle knows.
        public var name: String?
        public var region = ""
        /// Whether the node is publicly reachable. Nil if it does not know, or if its version does
        /// not report it.
        public var isOpen: Bool?
        public var roundTrip: Interval?
        /// The node's own measurement of its uplink.
        public var uplink: UplinkClaim?
        /// The version of the program that a node runs, or nil if the node does not report it.
        public var software: SoftwareVersion?
        /// The stages that the node last reported to a watching observer, and when.
        public var activity: (stages: [StageActivity], at: Instant)?
    }

    /// One model's replication across the mesh.
    public struct ModelLine: Sendable {
        public var digest: Digest
        public var name: String
        /// The number of available holders of each layer.
        public var holderCounts: [Int]
        /// Whether this is an embedding model or reranker that is not loaded. It runs as tasks,
        /// which need no holders.
        public var needsNoHolders = false

        /// Whether every layer has an available holder.
        public var isHeld: Bool { !holderCounts.contains(0) }
        public var missing: [Int] { layers(withFewerHoldersThan: 1) }
        public var atRisk: [Int] { layers(withFewerHoldersThan: 2) }

        private func layers(withFewerHoldersThan count: Int) -> [Int] {
            needsNoHolders ? [] : holderCounts.indices.filter { holderCounts[$0] < count }
        }
    }

    public var nodes: [NodeLine] = []
    public var models: [ModelLine] = []
    /// The nodes that have stopped responding to a watching observer. They are not in `nodes`.
    public var silentNodes: [NodeID] = []
    /// Whether the nodes may be only some of the swarm's, and others from one report to the next.
    public var isPartial = false
    public let nodeCountEstimate: Int

    /// Creates the health report of a mesh without nodes.
    public init() { nodeCountEstimate = 0 }

    /// Builds a mesh health report from the node states that one node has seen.
    ///
    /// - Parameter states: the nodes to count; by default all that `node` knows.
    public init(_ node: borrowing Node, states: [SignedState]? = nil) {
        let (states, names) = (states ?? node.knownStates, node.names)
        // The estimate includes the observer's own node, so subtract it.
        nodeCountEstimate = max(node.nodeCountEstimate - 1, states.count)
        var counts = OrderedTable<Digest, [Int]>()
        for holding in states.flatMap(\.state.holdings) where counts[holding.model] == nil {
            let layerCount =
                node.manifest(holding.model)?.manifest.layerCount
                ?? Self.layerCount(of: holding.model, in: states)
            counts[holding.model] = Array(repeating: 0, count: layerCount)
        }
        for signed in states {
            let state = signed.state
            nodes.append(
                NodeLine(
                    state: state, name: names[state.id], region: signed.record.region,
                    isOpen: signed.record.reach.flatMap { reach in
                        reach.isOpen ? true : reach.isHidden ? false : nil
                    },
                    roundTrip: node.roundTrip(to: state.id), uplink: signed.record.uplink,
                    software: signed.record.software, activity: node.watched[state.id]?.activity))
            for holding in state.holdings {
                guard var known = counts[holding.model] else { continue }
                // A node may claim layers that the model does not have.
                for layer in holding.layers.range where layer < known.count && state.isWorking {
                    known[layer] += 1
                }
                counts[holding.model] = known
            }
        }
        for (digest, known) in zip(counts.keys, counts.values) {
            let manifest = node.manifest(digest)?.manifest
            let name = manifest?.name ?? digest.short
            var line = ModelLine(digest: digest, name: name, holderCounts: known)
            line.needsNoHolders = !line.isHeld && manifest?.generatesText == false
            models.append(line)
        }
    }

    /// The mesh as people are shown it: without the nodes that are known to be gone, with the
    /// layers that are loaded for an owner, and with names that tell namesakes apart.
    ///
    /// - Parameter surveyed: The states of the whole swarm, if it was surveyed.
    public static func shown(by node: borrowing Node, surveyed: [SignedState]?) -> HealthReport {
        let (watched, names) = (node.watched, node.names)
        let known = surveyed ?? node.knownStates
        let present = known.filter {
            watched[$0.state.id]?.isGone != true && $0.state.presence != .leaving
        }
        var report = HealthReport(
            node, states: present.map { $0.adding(node.ownerLayers(on: $0.state.id)) })
        for (index, line) in report.nodes.enumerated() where line.name != nil {
            report.nodes[index].name = names.label(of: line.state.id)
        }
        report.silentNodes = watched.keys.filter { watched[$0]?.contact == .silent }
        report.isPartial = surveyed == nil && known.count > Limits.healthReachCount
        return report
    }

    /// The layer count that most nodes claim, for a model whose manifest is unknown.
    private static func layerCount(of model: Digest, in states: [SignedState]) -> Int {
        let claims = states.flatMap(\.state.holdings).filter { $0.model == model }.map(\.layerCount)
        var (best, bestCount) = (0, 0)
        for claim in Set(claims).sorted() {
            let count = claims.count { $0 == claim }
            if count > bestCount { (best, bestCount) = (claim, count) }
        }
        return best
    }

    /// Whether no model in a health report is missing a layer.
    public var isComplete: Bool { models.allSatisfy { $0.missing.isEmpty } }
    public var idleCount: Int { nodes.count { $0.state.isWorking } }

    /// The mesh health report as `bored health --json` prints it.
    public var json: JSONLine {
        var line = JSONLine()
        line.add("nodeCount", nodes.count)
        line.add("idleCount", idleCount)
        line.add("nodeCountEstimate", nodeCountEstimate)
        line.add("complete", isComplete)
        line.add("nodes", nodes.map(json))
        line.add(
            "models",
            models.map { model in
                var object = JSONLine()
                object.add("name", model.name)
                object.add("digest", model.digest.description)
                object.add("holders", model.holderCounts)
                object.add("missing", model.missing)
                object.add("atRisk", model.atRisk)
                return object
            })
        return line
    }

    private func json(_ node: NodeLine) -> JSONLine {
        var line = JSONLine()
        let state = node.state
        line.add("id", state.id.description)
        if let name = node.name { line.add("name", name) }
        line.add("presence", state.presence.word)
        line.add("region", node.region)
        if let software = node.software { line.add("version", software.description) }
        if let isOpen = node.isOpen { line.add("callable", isOpen) }
        line.add("requests", state.activeRequestCount)
        line.add("memoryMebibytes", state.memoryMebibytes)
        line.add("memoryUsedMebibytes", state.memoryUsedMebibytes)
        line.add("layerMicroseconds", state.layerMicroseconds)
        if let time = node.roundTrip { line.add("roundTripMilliseconds", time.seconds * 1_000) }
        if let uplink = node.uplink {
            line.add("uplinkBitsPerSecond", uplink.bytesPerSecond * 8)
            if let loss = uplink.lossPerMillion { line.add("loss", Double(loss) / 1e6) }
        }
        line.add(
            "holdings",
            state.holdings.filter { !$0.layers.isEmpty }.map { holding in
                var object = JSONLine()
                object.add("model", holding.model.description)
                object.add("layers", [holding.layers.lower, holding.layers.upper])
                return object
            })
        return line
    }
}

extension HealthReport.NodeLine {
    /// The node's name, or else its short ID.
    public var label: String { name ?? state.id.short }

    public init(_ state: NodeState, name: String?) { self.init(state: state, name: name) }
}

extension HealthReport.ModelLine {
    public init(_ digest: Digest, name: String, holderCounts: [Int]) {
        self.init(digest: digest, name: name, holderCounts: holderCounts)
    }
}

extension NodeState {
    public var isWorking: Bool { presence == .idle }
}

extension Node {
    /// The names of all models that neighboring nodes serve, whether or not those nodes are idle.
    public var namedModels: [String] {
        isCurated
            ? curatedModelNames
            : HealthReport(self).models.compactMap { manifest($0.digest)?.manifest.name }
    }

    /// The names of those models, and of the ones that the user's other computers store.
    public var knownModelNames: [String] { namedModels + inventories.flatMap(\.copies).map(\.name) }

    /// Whether neighbors have announced models and all their manifests are known.
    public var knowsItsModels: Bool {
        let models = HealthReport(self).models
        return !models.isEmpty && models.allSatisfy { manifest($0.digest) != nil }
    }

    /// The names of the models on the mesh whose layers all have an idle holder.
    public var answeringModels: [String] {
        HealthReport(self, states: workingStates).models
            .filter { $0.isHeld && manifest($0.digest) != nil }.map(\.name)
    }
}
