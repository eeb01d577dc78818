public import Primitives

/// Decides when a node compares its loaded weights with their hashes after a result was in doubt.
///
/// Any peer can cast doubt, and hashing gigabytes takes seconds. So one check runs at a time, and a
/// pause follows it. A check that is asked for in the meantime is delayed, not dropped.
public struct WeightCheckSchedule: Sendable {
    /// The reason why a node doubts its own weights.
    public enum Cause: Sendable {
        /// The node's layers produced NaN or infinity.
        case notFinite
        /// A client found that a chain with this node in it disagreed with other nodes.
        case disputed
    }

    private var waiting = OrderedTable<Digest, Cause>()
    private var startedAt: Instant?
    private var restsUntil = Instant.origin

    public init() {}

    /// When the next check of a model's weights may start; never if none is waiting or one is
    /// running.
    public var nextDeadline: Instant { waiting.isEmpty || startedAt != nil ? .never : restsUntil }

    /// Asks for a check of a model's loaded weights.
    public mutating func doubt(_ model: Digest, because cause: Cause) {
        if waiting.count < Limits.modelsPerNode { waiting[model] = cause }
    }

    /// Starts the next check of a model's weights, if one is due.
    public mutating func start(at now: Instant) -> (model: Digest, cause: Cause)? {
        guard nextDeadline <= now, let model = waiting.keys.first,
            let cause = waiting.remove(model)
        else { return nil }
        startedAt = now
        return (model, cause)
    }

    /// Ends the running check of a model's weights, and begins the pause before the next one.
    public mutating func finish(at now: Instant) {
        guard let start = startedAt.take() else { return }
        let rest = now.since(start) * RuntimeSettings.weightCheckRestFactor
        restsUntil = now + max(rest, RuntimeSettings.weightCheckRestLowest)
    }
}
