public import Primitives

/// Decides when a node stops serving the models that have left its fleet's policy: once they have
/// been unused for a while, and the policy's models are completely held or need their memory.
public struct ModelRetirement: Sendable {
    /// How long a model that has left a fleet's policy must be unused before it is unloaded.
    public static let quietTime = Interval.seconds(30)

    /// For each model that has left the policy, when it did so or was last in use.
    private var usedAt = OrderedTable<Digest, Instant>()

    public init() {}

    /// The models that a node still serves although its fleet's policy no longer lists them.
    public var models: [Digest] { usedAt.keys }

    /// Records a change in the models of a fleet's policy.
    ///
    /// - Parameter served: The models that the node has been serving for the policy.
    public mutating func change(from served: [Digest], to wanted: [Digest], at now: Instant) {
        for model in served { usedAt[model] = usedAt[model] ?? now }
        usedAt.removeAll { model, _ in wanted.contains(model) }
    }

    /// Removes and returns the models that have left a fleet's policy and can be unloaded now.
    ///
    /// - Parameters:
    ///   - used: The models that have requests on this node or a neighbor.
    ///   - mayGiveWay: Whether the policy's models are completely held, or lack memory.
    public mutating func takeRetired(used: [Digest], mayGiveWay: Bool, at now: Instant) -> [Digest]
    {
        for model in used { usedAt.update(model) { $0 = now } }
        guard mayGiveWay else { return [] }
        let retired = models.filter { now.since(usedAt[$0] ?? now) >= Self.quietTime }
        for model in retired { usedAt.remove(model) }
        return retired
    }
}
