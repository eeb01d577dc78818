public import Primitives

/// Divides the memory that other programs leave between weights, KV caches and a reserve.
///
/// Weights and KV caches share one pool, which leaves a tenth of the computer's memory for output
/// heads and for other programs to grow into. New layers leave another tenth for KV caches. They
/// are given back only when they exceed the pool, so that opening a browser tab moves none.
public struct MemoryBudget: Sendable {
    /// How long after giving memory back a node takes no more.
    fileprivate static let restTime = Interval.seconds(15)

    /// The memory that the node offers for weights.
    public private(set) var offer: UInt64 = 0
    /// The memory that KV caches get even if weights and other programs leave them less.
    public var leastCacheByteCount: UInt64
    /// The memory for weights and KV caches together.
    public var usable: UInt64 { max(pool, offer + leastCacheByteCount) }
    private var pool: UInt64 = 0
    private let total: UInt64
    private let ceiling: UInt64
    private var restsUntil = Instant.origin

    /// What a node offers by default on a computer that runs nothing else.
    public static func ceiling(of total: UInt64) -> UInt64 { total / 4 * 3 }

    /// - Parameters:
    ///   - available: The memory that would be available if the node used none.
    ///   - ceiling: The most to offer for weights.
    public init(total: UInt64, available: UInt64, ceiling: UInt64) {
        self.total = total
        self.ceiling = ceiling
        leastCacheByteCount = total / 32
        update(available: available, wanted: [], at: .origin)
    }

    /// The memory that some weights leave for KV caches.
    public func cacheByteCount(beside weights: UInt64) -> UInt64 {
        max(pool.less(weights), leastCacheByteCount)
    }

    public func hasJustShrunk(at now: Instant) -> Bool { now < restsUntil }

    /// - Parameter wanted: The size of the node's layers now, and then with each share.
    public mutating func update(available: UInt64, wanted: [UInt64], at now: Instant) {
        pool = available.less(total / 10)
        let kept = wanted.filter { $0 <= min(pool, ceiling) }.max() ?? 0
        let target = min(ceiling, max(available.less(total / 5), total / 20, kept))
        // Every change is gossiped, so small ones count only if they decide about layers.
        let change = min(target, offer)..<max(target, offer)
        guard
            change.upperBound - change.lowerBound >= total / 32 || target == ceiling
                || wanted.contains(where: { $0 > change.lowerBound && $0 <= change.upperBound })
        else { return }
        if target < min(offer, wanted.first ?? 0) { restsUntil = now + Self.restTime }
        if target < offer || restsUntil <= now { offer = target }
    }
}

/// The memory for weights that a discrete GPU adds to a node's RAM.
public struct DeviceBudget: Sendable {
    public private(set) var byteCount: UInt64
    private var shrinksUntil = Instant.origin

    public init(byteCount: UInt64) { self.byteCount = byteCount }

    /// The sum with an amount of RAM. A node that may use no RAM holds no layers at all.
    public func added(to memory: UInt64) -> UInt64 {
        memory == 0 ? 0 : memory + min(byteCount, .max - memory)
    }

    public func hasJustShrunk(at now: Instant) -> Bool { now < shrinksUntil }

    public mutating func update(byteCount: UInt64, at now: Instant) {
        if byteCount < self.byteCount { shrinksUntil = now + MemoryBudget.restTime }
        self.byteCount = byteCount
    }
}

extension UInt64 {
    /// The difference, or 0 if it would be negative.
    package func less(_ other: UInt64) -> UInt64 { self - Swift.min(self, other) }
}
