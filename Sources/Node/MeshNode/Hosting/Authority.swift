/// Who decides which models and layers a node loads, beside its owner's configuration.
package enum Authority: Hashable, Sendable {
    /// The members of its circle ask for models, and the nodes divide the layers among themselves.
    /// This is also the state of a fleet or a curated swarm whose first policy has yet to arrive.
    case circle
    /// A home fleet, whose clients also say which computer holds which layers of a large model.
    case household
    /// A home fleet whose policy lists models or pays for work. A policy that only sets limits, or
    /// turns on rendezvous, leaves it a `household`.
    case managedHousehold
    case fleetOperator
    case curator

    /// Whether a policy decides. Then no client assigns layers, not even the owner's.
    package var isManaged: Bool {
        switch self {
        case .circle, .household: false
        case .managedHousehold, .fleetOperator, .curator: true
        }
    }

    package var followsLayouts: Bool { self == .household }

    /// Whether the computers are few and known, so that a slow or absent one is worth waiting for.
    package var hasFixedMembers: Bool {
        switch self {
        case .household, .managedHousehold: true
        case .circle, .fleetOperator, .curator: false
        }
    }

    /// Whether a waiting request may make a node drop one model for another. In a curated swarm,
    /// any stranger could claim to have one.
    package var favorsRequests: Bool { self != .curator }

    /// Whether a model for which the disk has no room is a fault. A volunteer need not serve every
    /// model of a catalog.
    package var expectsEveryModel: Bool { self != .curator }
}
