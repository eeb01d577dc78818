public import Primitives
public import Wire

/// What one layer of a model demands of a computer.
public struct LayerNeeds: Hashable, Sendable {
    public var byteCount: UInt64
    /// The weights that one token is multiplied with.
    public var weightCount: UInt64
    public var cacheByteCount: UInt64

    public init(byteCount: UInt64, weightCount: UInt64, cacheByteCount: UInt64 = 0) {
        (self.byteCount, self.weightCount, self.cacheByteCount) = (
            byteCount, weightCount, cacheByteCount
        )
    }
}

/// One of a household's computers, as a candidate for a layout.
public struct LayoutComputer: Hashable, Sendable {
    public var id: NodeID
    public var capacity: Capacity
    /// Its share or, without one, the layers that it has chosen and loaded by itself.
    public var held: LayerRange
    /// The layers that it has in memory now.
    public var loaded = LayerRange(0, 0)
    /// Whether those stay in memory whatever its share, because they are its owner's.
    public var keepsLoaded = false
    public var roundTrip = Interval.zero
    /// Whether the client runs on it.
    public var isLocal = false
    /// Whether it reads prompts far slower than its speed suggests.
    public var hasSlowPrompts = false

    public init(_ id: NodeID, _ capacity: Capacity) {
        (self.id, self.capacity, held) = (id, capacity, capacity.share)
    }
}

/// Which of a household's computers runs which layers of a model: their shares. Requests and `bored
/// model plan` both get it from here.
public struct Layout: Hashable, Sendable {
    /// Smaller models are copied in seconds, so nodes choose their layers by themselves.
    public static let leastByteCount: UInt64 = 256 << 20
    /// The context for whose KV cache a layout leaves room, if the model fits with it.
    public static let positionCount = 16_384
    /// Speeds are noisy, and clients differ in their round trips. So layers are moved for speed
    /// only if that cuts the cost to this part.
    private static let worthwhileRatio = 0.9

    public internal(set) var stages: [ChainStage] = []
    public internal(set) var copiedByteCount: UInt64 = 0
    /// Whether no computer gets a layer that it does not hold or has not been given already.
    public private(set) var isCurrent = false
    /// The seconds that it takes to set the layout up, and to generate many tokens on it.
    var cost = 0.0

    public var copyTime: Interval {
        .seconds(Int(min(86_400, Double(copiedByteCount) / LayoutSearch.copyRate)))
    }

    public func share(of node: NodeID) -> LayerRange {
        stages.first { $0.id == node }?.layers ?? LayerRange(0, 0)
    }

    /// The layout to run a model on, or nil if it does not fit.
    ///
    /// - Parameters:
    ///   - caches: The KV cache for which each layer must have room, if any.
    ///   - isUrgent: Whether a request is waiting, which rules out a copy for speed alone.
    public static func plan(
        _ layers: [LayerNeeds], on computers: [LayoutComputer], caches: [UInt64]? = nil,
        isUrgent: Bool = false
    ) -> Layout? {
        let search = LayoutSearch(layers, computers.sorted { $0.id < $1.id }, caches: caches)
        guard var current = search.current else {
            if let local = search.local { return local }
            guard let first = search.first, let frugal = search.frugal else { return nil }
            let isKept = frugal.copiedByteCount == 0 && first.cost >= frugal.cost * worthwhileRatio
            return isKept ? frugal : first
        }
        current.isCurrent = true
        guard current.stages.count > 1 && !isUrgent || current.copiedByteCount > 0,
            let best = search.best
        else {
            return current
        }

        let endsCopying = best.copiedByteCount == 0 && current.copiedByteCount > 0
        return best.cost < current.cost * (endsCopying ? 1 : worthwhileRatio) ? best : current
    }
}
