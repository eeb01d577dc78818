internal import Placement
internal import Primitives

/// The memory that a node has for weights: its owner's, and those that it lends to others.
struct MemoryOffer: Sendable {
    /// The lower of the owner's and the fleet's limits on RAM.
    var limit: UInt64
    /// Follows what other programs leave. Nil if the owner has fixed the offer.
    var live: MemoryBudget?
    var device: DeviceBudget

    init(_ settings: NodeSettings) {
        limit = settings.memoryByteCount
        live = settings.memoryBudget
        device = DeviceBudget(byteCount: settings.deviceByteCount)
    }

    var byteCount: UInt64 { device.added(to: ramByteCount) }

    /// The part of the offer that the CPU can use.
    var ramByteCount: UInt64 { min(limit, live?.offer ?? .max) }

    func hasJustShrunk(at now: Instant) -> Bool {
        live?.hasJustShrunk(at: now) == true || device.hasJustShrunk(at: now)
    }
}
