internal import Policies
internal import Primitives

/// The rules of its fleet's policy that a node currently obeys, and its progress with the models.
struct FleetDuties: Sendable {
    /// How often a node looks again for a model that its fleet's policy lists and it doesn't serve.
    static let searchInterval = Interval.seconds(10)

    var rules = NodeRules()
    /// The sequence number of the fleet policy whose rules a node obeys, or 0 if there is none.
    var sequence: UInt64 = 0
    var followsPreviousRules = false
    /// The models that a node serves for its fleet's policy. Empty if its owner has opted out.
    var models: [NodeRules.Model] = []
    var retirement = ModelRetirement()
    var nextSearch = Instant.origin

    /// The models of a fleet's policy, followed by those that have left it but are still served.
    var servedModels: [Digest] { models.map(\.digest) + retirement.models }
}
