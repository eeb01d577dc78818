/// A set of nodes that talk to each other. Its name identifies it on the wire and on disk.
public enum Swarm: Hashable, Sendable, CustomStringConvertible, ExpressibleByStringLiteral {
    /// Anyone who knows the name may join.
    case open(String)
    case fleet(Fleet)
    case curated(CuratedSwarm)

    /// The swarm of a node whose owner has chosen none.
    public static let `public` = Swarm.open("public")

    public init(name: String) {
        self =
            Fleet(swarm: name).map(Self.fleet) ?? CuratedSwarm(name: name).map(Self.curated)
            ?? .open(name)
    }

    public init(stringLiteral name: String) { self.init(name: name) }

    public var name: String {
        switch self {
        case .open(let name): name
        case .fleet(let fleet): fleet.swarmName
        case .curated(let swarm): swarm.name
        }
    }

    public var description: String { name }
    public var key: SwarmKey { SwarmKey(name: name) }
    public var fleet: Fleet? { if case .fleet(let fleet) = self { fleet } else { nil } }
    public var curated: CuratedSwarm? { if case .curated(let swarm) = self { swarm } else { nil } }
    public var isFleet: Bool { fleet != nil }
}
