public import MeshSession
public import Wire

/// What a client has seen of its mesh.
public struct MeshSight: Sendable {
    public var health: HealthReport
    public var states: [SignedState]
    public var fleet: FleetReport
    /// Whether the client has tried to reach every node. An API server talks only to some.
    public var hasProbed = true

    public init(
        _ health: HealthReport = HealthReport(), states: [SignedState] = [], fleet: FleetReport
    ) {
        (self.health, self.states, self.fleet) = (health, states, fleet)
    }

    public var hasResponse: Bool { !health.nodes.isEmpty }
}
