import Primitives

/// Decides which node of a circle stores each layer of a model that is being imported. Each gets a
/// contiguous share in proportion to its memory, so that it can later run the layers that it has.
struct LayerShares {
    /// The ID and the memory for weights of each node, in the order of their shares.
    private let nodes: [(id: NodeID, memoryByteCount: Int)]
    private let layerByteCounts: [Int]

    init(layerByteCounts: [Int], nodes: [(id: NodeID, memoryByteCount: Int)]) {
        self.layerByteCounts = layerByteCounts
        self.nodes = nodes.filter { $0.memoryByteCount > 0 }.sorted { $0.id < $1.id }
    }

    /// The nodes to offer a layer to: the one whose share it is, then the others as a fallback.
    func candidates(forLayer layer: Int) -> [NodeID] {
        let middle = layerByteCounts[..<layer].reduce(0, +) + layerByteCounts[layer] / 2
        let share = Double(middle) / Double(layerByteCounts.reduce(0, +))
        var rest = share * Double(nodes.reduce(0) { $0 + $1.memoryByteCount })
        let first = nodes.firstIndex { node in
            rest -= Double(node.memoryByteCount)
            return rest < 0
        }
        return (nodes[(first ?? 0)...] + nodes[..<(first ?? 0)]).map(\.id)
    }
}
