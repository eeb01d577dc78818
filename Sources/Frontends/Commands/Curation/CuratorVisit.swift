import Discovery
import FleetAdministration
import Identity
import Membership
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Wire

/// A curator's contact with the swarm, by way of this computer's node in it.
struct CuratorVisit {
    private static let startTime = Interval.seconds(30)
    private static let responseTime = Interval.seconds(15)
    /// How long a node that has just started may take to find the others.
    private static let searchTime = Interval.seconds(30)

    let code: Invitation
    let computer: LocalComputer
    let settings: Settings

    /// The catalog that the local node has saved.
    var localPolicy: SignedPolicy? {
        code.curatedSwarm.flatMap {
            DataDirectory.policy(of: $0.signer, in: computer.curated.nodePath)
        }
    }

    var node: RunningNode? {
        computer.awaitCuratedNode(of: code, atMost: Self.startTime) { _ in true }
    }

    /// Brings the curator's catalog up to date, and returns the nodes in sight. Returns nil if the
    /// swarm may have a newer catalog, because none of its other nodes responds.
    ///
    /// - Parameter isPatient: Whether to wait for such nodes.
    func look(for curator: inout Curator, isPatient: Bool) throws -> HealthReport? {
        guard let node else { return nil }
        let hasFollowed = curator.hasFollowed(node.id) ?? (localPolicy != nil)
        if !hasFollowed { try curator.note(follower: nil) }
        let isOnlyNode = hasFollowed && Files.byteCount(computer.curated.nodePath + "/peers") == nil
        let end = SystemClock.now() + (isPatient || localPolicy == nil ? Self.searchTime : .zero)
        var session = try connect(to: node, watchesSignals: false)
        var found: HealthReport?
        repeat {
            let health = try session.health(within: Self.responseTime)
            let others = (health?.nodes ?? []).map(\.state.id).filter { $0 != node.id }
            try session.wait(atMost: Self.responseTime) { !$0.isCatchingUpWithPolicy }
            let isInformed =
                others.contains { session.loop.node.hasPeer($0) } && session.loop.node.policy != nil
            if isInformed || isOnlyNode { found = health }
            if found == nil { try session.wait(for: .milliseconds(500)) }
        } while found == nil && SystemClock.now() < end
        let newest = session.loop.node.policy
        try session.leave()
        session.finish()
        try curator.catchUp(with: localPolicy)
        try curator.catchUp(with: newest)
        if found != nil { try curator.note(follower: node.id) }
        return found
    }

    func deliver(_ policy: SignedPolicy) throws {
        let failure = CommandError(
            "The catalog is signed, but no node has it yet. See bored status, and run bored "
                + "curate again.",
            exitCode: 2)
        guard let node else { throw failure }
        var visit = FleetVisit(
            try connect(to: node, watchesSignals: true),
            through: BootstrapPeers(addresses: [node.reachableAddress], swarm: code.swarm),
            timeout: Self.responseTime)
        do { _ = try visit.exchangePolicy { _, _ in policy } } catch is FleetError { throw failure }
        guard visit.session.loop.node.policy == policy else { throw Self.overtaken }
    }

    static var overtaken: CommandError {
        CommandError("Another computer has changed the catalog meanwhile. Run this again.")
    }

    private func connect(to node: RunningNode, watchesSignals: Bool) throws -> MeshSession {
        // The local node has no peers while its traffic is used up.
        let client = try settings.visiting(code)
        let others = ((try? client.knownPeers())?.addresses ?? []).filter {
            $0 != node.reachableAddress
        }
        return try client.joinMesh(
            through: [node.reachableAddress] + others, isObserver: true,
            watchesSignals: watchesSignals)
    }
}
