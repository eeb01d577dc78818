import Identity
import MeshNode
import Primitives
import TestNetwork
import Testing
import Trust

/// Tests the decisions that depend on how peers are connected, without a node or a network.
@Suite struct ConnectivityTests {
    private let id = MeshSketch.id
    private let address = MeshSketch.publicAddress

    private func peer(
        _ number: Int, isOnLAN: Bool = false, flags: RecordFlags = [],
        reach: Reach = Reach(ipv4: .open)
    ) -> DirectPeer {
        DirectPeer(
            MeshSketch.record(number, flags: flags, reach: reach),
            at: isOnLAN ? .numbered(number) : address(number))
    }

    /// Plans a relay circuit to a node behind NAT, whose home relays are nodes 1 and 2.
    private func plan(_ peers: [DirectPeer], isUrgent: Bool = false, isRepeated: Bool = false)
        -> CircuitPlanner.Plan?
    {
        let anchors = [1, 2].map { Reach.Anchor(id($0), at: address($0)) }
        let target = MeshSketch.record(9, reach: Reach(ipv4: .steady, anchors: anchors))
        return CircuitPlanner(to: target, dialTryCount: 0, hasRelayedPath: false)
            .plan(own: id(0), peers: peers, isUrgent: isUrgent, isRepeated: isRepeated)
    }

    @Test func `a public peer gets two direct tries, and a peer behind NAT gets none`() {
        func needs(_ access: Reach.Access, after count: Int, at address: PeerAddress? = nil) -> Bool
        {
            let record = MeshSketch.record(9, at: address, reach: Reach(ipv4: access))
            return CircuitPlanner(to: record, dialTryCount: count, hasRelayedPath: false)
                .needsCircuit
        }
        #expect(needs(.steady, after: 0) && needs(.unknown, after: 0))
        #expect(!needs(.open, after: 2) && needs(.open, after: 3))
        #expect(!needs(.unknown, after: 3, at: PeerAddress(127, 0, 0, 1, port: 4_000)))
    }

    @Test func `a connected home relay is asked alone, unless an attempt has failed`() {
        let (first, again) = (
            plan([peer(3), peer(1)]), plan([peer(3), peer(1)], isRepeated: true)
        )
        #expect(first?.helpers == [id(1)] && first?.homeRelays == [])
        #expect(again?.helpers == [id(1), id(3)] && again?.homeRelays == [address(2)])
    }

    @Test func `an urgent circuit goes to gossip links, then volunteers, and never to clients`() {
        var link = peer(3)
        link.isGossipLink = true
        let volunteer = peer(4, reach: Reach(ipv4: .open, isRelay: true))
        let plan = plan([peer(5, flags: .transient), volunteer, link], isUrgent: true)
        #expect(plan?.helpers == [id(3), id(4)] && plan?.homeRelays == [address(1), address(2)])
    }

    @Test func `a home relay is a public, unmetered node that is not behind NAT`() {
        let peers = [
            peer(1), peer(2, isOnLAN: true), peer(3, flags: .metered), peer(4, flags: .transient),
            peer(5, reach: Reach(ipv4: .steady)),
        ]
        #expect(peers.map(\.canBeHomeRelay) == [true, false, false, false, false])
    }

    @Test func `only a silent peer whose mapping may expire times the NAT mapping`() {
        var peer = peer(1)
        peer.heardAt = .origin
        let late = Instant.origin + .seconds(10)
        #expect(peer.canTimeMapping(homeRelays: [], at: late))
        #expect(!peer.canTimeMapping(homeRelays: [], at: .origin + .seconds(9)))
        #expect(!peer.canTimeMapping(homeRelays: [id(1)], at: late))
        peer.isGossipLink = true
        #expect(!peer.canTimeMapping(homeRelays: [], at: late))
    }

    @Test func `an uplink probe goes to the nearest unmetered peer on the internet`() {
        var peers = (1...5).map {
            peer($0, isOnLAN: $0 == 2, flags: $0 == 3 ? [.linkAware, .metered] : .linkAware)
        }
        for (index, milliseconds) in [1, 20, 30, 60, 40].enumerated() {
            peers[index].minimumRoundTrip = .milliseconds(milliseconds)
        }
        #expect(UplinkMonitor.probeReceiver(among: peers) == id(5))
    }

    @Test func `peers on the local network are strangers only if the owner checks everyone`() {
        var settings = TrustSettings()
        settings.trusted = [id(2)]
        func isStranger(_ number: Int, at address: PeerAddress?) -> Bool {
            let peer = TrustPolicy(own: id(0), settings: settings, entropy: .zero)
                .relation(to: id(number), at: address, ownAddresses: [], isOnInternet: true)
            var permissions = PeerPermissions()
            permissions.check = settings.check
            return permissions.refusal(of: .skipChecks, by: peer) != nil
        }
        #expect(isStranger(1, at: address(1)) && isStranger(1, at: nil))
        #expect(!isStranger(1, at: .numbered(1)) && !isStranger(2, at: address(2)))
        settings.check = .spot
        #expect(isStranger(1, at: .numbered(1)))
    }
}
