import Circle
import Discovery
import Identity
import Ledger
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Sessions
import Store

extension OptionSpecification {
    static let wholeComputer = OptionSpecification(
        .service, .flag,
        "apply to the installed node, API server and their users' commands (needs sudo)")

    /// Options for finding a bootstrap peer when no node runs on this machine.
    static let ways: [OptionSpecification] = [
        .peers,
        .init(
            .join, .value("CODE"),
            "use the mesh of this invite code, or with curated, this computer's curated swarm"),
        .init(
            .fleet, .value("KEY"),
            "connect only to members of this fleet (default: the fleet already joined)"),
        .init(
            .noLocalDiscovery, .flag,
            "neither discover nor announce nodes on the local network"),
    ]
}

extension Settings {
    /// Whether a command may use mDNS to discover nodes on the local network.
    var looksAround: Bool { !flag(.noLocalDiscovery) && mesh.closure == nil }

    /// The same for a command that has no such option.
    static var allowsLocalDiscovery: Bool {
        !["1", "true"].contains(environmentValue("BORED_NO_LOCAL_DISCOVERY"))
    }

    var swarm: Swarm { mesh.swarm }
    var curatedSwarm: CuratedSwarm? { mesh.swarm.curated }

    /// Whether the service is installed, and the command names no data directory.
    var isBesideService: Bool { mesh.data == nil && Installation.isPresent }

    /// The bootstrap peers for a fleet member that runs no node.
    var fleetContacts: [PeerAddress] {
        mesh.code.flatMap { $0.admitsToFleet ? $0.addresses : nil } ?? []
    }

    /// Settings for a short-lived client of a swarm, using the data directory's membership.
    static func visiting(_ swarm: Swarm, from directory: String?) throws -> Settings {
        var choice = SwarmChoice(
            data: directory ?? DataDirectory.defaultPath(environment: environmentValue))
        choice.swarmName = swarm.name
        return try Settings(client: choice)
    }

    func computer(_ scope: LocalComputer.Scope = .automatic) throws -> LocalComputer {
        try LocalComputer(dataDirectory(), scope: scope) {
            Console.note("(\(TerminalText.shown($0)))")
        }
    }

    /// This computer's credentials if the swarm is a fleet. Throws if this user has none.
    func membership() throws -> FleetMembership? {
        swarm.isFleet ? try mesh.membership(in: dataDirectory()) : nil
    }

    func circleKey() -> CircleKey? { mesh.circleKey(in: try? dataDirectory()) }

    /// Gives a node the credentials that prove its membership in its circle, and in the swarm if
    /// that is a fleet. Throws if this computer is not a member of the fleet.
    func addMembership(to loop: inout NodeLoopSettings, for bearer: NodeID) throws {
        if let curatedSwarm { return try addCatalog(of: curatedSwarm, to: &loop) }
        loop.node.circle.key = circleKey()
        guard let membership = try membership() else { return }
        try membership.apply(to: &loop, for: bearer)
        loop.openLedger = LedgerWriter.open
        loop.directory = try dataDirectory()
    }
}

extension SwarmChoice {
    init(data: String?) { self.init(data: data, environment: environmentValue) }
}
