internal import Primitives
public import Wire

/// Fits a model's weights and a request's KV cache into a household's computers. A layout widens
/// for a context that lacks room, and does not narrow again for a shorter one.
public struct LayoutPlanner {
    private let computers: [LayoutComputer]
    private let needs: (_ positionCount: Int) -> [LayerNeeds]
    private let layers: [LayerNeeds]

    public init(_ computers: [LayoutComputer], needs: @escaping (Int) -> [LayerNeeds]) {
        self.computers = computers.sorted { $0.id < $1.id }
        self.needs = needs
        layers = needs(Layout.positionCount)
    }

    public var layerCount: Int { layers.count }

    /// The longest context that satisfies a condition which shorter ones satisfy too, or 0.
    public static func positionCount(where fits: (Int) -> Bool) -> Int {
        var (fitting, beyond) = (0, Limits.positionCount + 1)
        while beyond - fitting > 1 {
            let count = (fitting + beyond) / 2
            if fits(count) { fitting = count } else { beyond = count }
        }
        return fitting
    }

    /// The longest context that any layout has room for.
    public var positionCountMaximum: Int {
        Self.positionCount { LayoutSearch(layers, computers, caches: caches($0)).hasRoom }
    }

    /// Whether a chain has room for a context, beside the layers that its computers have loaded.
    public func fits(_ positionCount: Int, on stages: [ChainStage]) -> Bool {
        let caches = caches(positionCount)
        return stages.allSatisfy { stage in
            guard let computer = computers.first(where: { $0.id == stage.id }) else { return true }
            let weights = layers.indices.filter {
                stage.layers.contains($0) || computer.loaded.contains($0)
            }.reduce(0) { $0 + layers[$1].byteCount }
            let cache = caches[stage.layers.range].reduce(0, +)
            return cache <= computer.capacity.cacheByteCount(beside: weights)
        }
    }

    /// The layout with room for a context, or nil if there is none. A context of 0 asks for none.
    public func layout(for positionCount: Int, isUrgent: Bool = false) -> Layout? {
        func plan(_ count: Int) -> Layout? {
            Layout.plan(layers, on: computers, caches: caches(count), isUrgent: isUrgent)
        }
        guard let layout = plan(positionCount) else { return nil }
        guard !layout.isCurrent else { return layout }
        if let current = LayoutSearch(layers, computers, caches: caches(positionCount)).current {
            // Speed is bought with context only for a further computer.
            let isWider = layout.stages.contains { current.share(of: $0.id).isEmpty }
            let room = Self.positionCount { fits($0, on: current.stages) }
            return isWider ? layout : plan(max(room, positionCount)) ?? layout
        }
        guard positionCount > 0, layout.stages.count > 1 else { return layout }
        // Every widening costs a conversation its KV caches, so it leaves room to grow.
        return plan(min(positionCount / 2 * 3, positionCountMaximum)) ?? layout
    }

    private func caches(_ positionCount: Int) -> [UInt64] {
        positionCount == 0 ? layers.map { _ in 0 } : needs(positionCount).map(\.cacheByteCount)
    }
}

extension Capacity {
    /// The memory for KV caches beside some of the model's weights. Other models make way only for
    /// weights.
    public func cacheByteCount(beside weights: UInt64) -> UInt64 {
        let others = min(memoryByteCount.less(freeByteCount), memoryByteCount.less(weights))
        return min(cacheByteCount, usableByteCount.less(weights + others))
    }
}
