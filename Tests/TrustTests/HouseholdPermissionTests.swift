import Testing
import Trust

@Suite struct HouseholdPermissionTests {
    /// Whether a peer may delete a copied model, delete an imported one, and pause the node.
    func allowed(isMember: Bool = true, _ change: (inout PeerPermissions) -> Void) -> [Bool] {
        var (permissions, peer) = (PeerPermissions(), PeerRelation())
        change(&permissions)
        peer.isInCircle = isMember
        let actions: [PeerAction] = [
            .deleteModel(isImported: false), .deleteModel(isImported: true), .pause,
        ]
        return actions.map { permissions.refusal(of: $0, by: peer) == nil }
    }

    @Test func `only a household's members have full control of each other`() {
        #expect(allowed { ($0.isInFleet, $0.isHome) = (true, true) } == [true, true, true])
        #expect(allowed { ($0.isHome, $0.takesModels) = (true, false) } == [false, false, true])
        #expect(allowed { $0.isInFleet = true } == [true, true, false])
        #expect(allowed { ($0.isInFleet, $0.hasPolicy) = (true, true) } == [false, false, false])
        #expect(allowed { _ in } == [true, false, false])
        #expect(allowed(isMember: false) { $0.isHome = true } == [false, false, false])
    }
}
