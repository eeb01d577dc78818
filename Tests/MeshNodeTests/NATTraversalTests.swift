import Identity
import MeshNode
import Primitives
import Simulation
import TestFigures
import TestNetwork
import Testing
import Wire

/// Networks that change under a node, or that do less than its record promises.
struct NATTraversalTests {
    private let homes = HomeNetwork()
    private var network: NodeNetwork { homes.network }

    /// Like real nodes, these go quiet when idle, which lets NAT mappings expire.
    init() { homes.flags = .patient }

    /// A home whose router has mapped port 7777, and which has learnt that it is public.
    private func addMappedHome(meeting relay: Peer) -> (Peer, SimulatedRouter) {
        let (home, router) = homes.addHome(2, .cone)
        router.forward = (7_777, home.address)
        let mapped = PeerAddress(high: router.host.high, low: router.host.low, port: 7_777)
        network.with(home) {
            $0.portMapped(to: mapped, at: network.now, into: &$1)
            $0.meet([relay.address], at: network.now, into: &$1)
        }
        network.run(for: .seconds(5))
        #expect(homes.dials(home, from: homes.addClient(9, meeting: relay), within: .seconds(1)))
        network.run(for: .minutes(2))
        #expect(home.node.record.reach?.ipv4 == .open)
        return (home, router)
    }

    @Test func `a node whose port mapping vanished is reached through its anchor, and notices`() {
        let relay = homes.addOpen(1)
        let (home, router) = addMappedHome(meeting: relay)
        #expect(home.node.record.reach?.anchors.map(\.address) == [relay.address])
        router.forward = nil
        network.run(for: .seconds(30))
        #expect(home.node.portMappingDoubtCount == 0)
        for number: UInt8 in [10, 11] {
            #expect(home.node.record.reach?.isOpen == true)
            let client = homes.addClient(number, meeting: relay)
            #expect(homes.dials(home, from: client, within: .seconds(1)))
            #expect(home.node.portMappingDoubtCount > 0)
        }
        #expect(network.run(for: .seconds(3)) { home.node.record.isHidden })
    }

    @Test func `a symmetric NAT is recognized with only one public node`() {
        let relay = homes.addOpen(1)
        let peers = (UInt8(2)...7).map { homes.addHome($0, $0 < 4 ? .symmetric : .cone).0 }
        for peer in peers {
            network.with(peer) { $0.meet([relay.address], at: network.now, into: &$1) }
        }
        network.run(for: .seconds(40))
        #expect(
            peers.map { $0.node.record.reach?.ipv4 } == [
                .hard, .hard, .steady, .steady, .steady, .steady,
            ])
    }

    @Test func `a working port mapping is not doubted, and its clients use no relay`() {
        let relay = homes.addOpen(1)
        let (home, _) = addMappedHome(meeting: relay)
        for number: UInt8 in 10...14 {
            let client = homes.addClient(number, meeting: relay)
            #expect(homes.dials(home, from: client, within: .seconds(1)))
            #expect(client.node.counters.sent.reachability == 0)
        }
        #expect(home.node.portMappingDoubtCount == 0 && home.node.record.reach?.isOpen == true)
        #expect(relay.node.record.reach?.anchors == [])
    }

    @Test func `a port mapping is doubted when peers see another public address`() {
        let relay = homes.addOpen(1)
        let (home, router) = addMappedHome(meeting: relay)
        router.move(to: PeerAddress(198, 51, 99, 1, port: 1))
        #expect(network.run(for: .seconds(30)) { home.node.portMappingDoubtCount > 0 })
    }

    @Test func `a node whose port mapping expired no longer claims to be public`() {
        let (home, _) = addMappedHome(meeting: homes.addOpen(1))
        network.with(home) { $0.portMapped(to: nil, at: network.now, into: &$1) }
        #expect(home.node.record.isHidden)
    }

    @Test func `a client reaches a LAN node that only its other peer can reach`() {
        let first = network.add(1)
        let firewalled = network.add(2, meeting: [first.address])
        network.filter = { $0.to != firewalled.address || $0.from == first.address }
        network.run(for: .seconds(3))
        let client = homes.addClient(3, at: PeerAddress(10, 0, 0, 3, port: 9), meeting: first)
        #expect(homes.dials(firewalled, from: client, within: .seconds(1)))
        #expect(client.node.isRelayed(firewalled.id) == true)
    }

    @Test func `a relayed session moves to an address that answers an inquiry`() {
        let first = network.add(1)
        let firewalled = network.add(2, meeting: [first.address])
        network.filter = { $0.to != firewalled.address || $0.from == first.address }
        network.run(for: .seconds(3))
        let client = homes.addClient(3, at: PeerAddress(10, 0, 0, 3, port: 9), meeting: first)
        #expect(homes.dials(firewalled, from: client, within: .seconds(1)))
        network.run(for: .seconds(8))
        network.filter = { _ in true }
        network.run(for: .seconds(2))
        #expect(client.node.isRelayed(firewalled.id) == true)
        network.with(client) { $0.meet([firewalled.address], at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(1)) { !client.node.isRelayed(firewalled.id) })
    }

    @Test func `a hidden node is dialled through its anchor without waiting for a timeout`() {
        let relay = homes.addOpen(1)
        let (home, _) = homes.addHome(2, .cone, meeting: [relay])
        network.run(for: .seconds(10))
        let client = homes.addClient(3, meeting: relay)
        #expect(homes.dials(home, from: client, within: .milliseconds(100)))
    }

    @Test func `a session has a round trip at every moment of hole punching`() {
        let relay = homes.addOpen(1)
        let (home, _) = homes.addHome(2, .symmetric, meeting: [relay])
        network.run(for: .seconds(10))
        let client = homes.addClient(3, meeting: relay)
        #expect(homes.dials(home, from: client, within: .seconds(1)))
        #expect(!network.run(for: .seconds(2)) { client.node.roundTrip(to: home.id) == nil })
        #expect(client.node.isRelayed(home.id) == false)
    }

    @Test func `a peer that only acknowledges leaves a relay that no longer forwards`() throws {
        let first = homes.addOpen(1)
        let second = homes.addOpen(4, meeting: [first])
        let (home, _) = homes.addHome(2, .symmetric, meeting: [first])
        network.run(for: .seconds(10))
        let client = homes.addClient(3, meeting: first)
        #expect(homes.dials(second, from: client, within: .seconds(1)))
        // Packets of kind 5 are relayed ones.
        var deadRelay: PeerAddress?
        let routers = network.filter
        network.filter = { packet in
            let isBlocked =
                packet.to == client.address || (packet.to == deadRelay && packet.bytes[0] == 5)
            return !(packet.from == home.address && isBlocked) && routers(&packet)
        }
        #expect(homes.dials(home, from: client, within: .seconds(1)))
        network.run(for: .seconds(5))
        deadRelay = try #require(network.log.last { $0.from == home.address && $0.bytes[0] == 5 })
            .to
        // This makes the client ping its peers.
        network.with(client) { $0.networkChanged(to: [], at: network.now, into: &$1) }
        network.run(for: .seconds(10))
        let asked = client.node.counters.sent.reachability
        network.run(for: .seconds(10))
        #expect(client.has(home) && client.node.counters.sent.reachability == asked)
    }

    @Test func `a dial through a relay ends if the peer's responses never arrive`() {
        let relay = homes.addOpen(1)
        let (home, _) = homes.addHome(2, .symmetric, meeting: [relay])
        network.run(for: .seconds(10))
        let routers = network.filter
        network.filter = { !($0.from == home.address && $0.bytes[0] == 5) && routers(&$0) }
        let client = homes.addClient(3, meeting: relay)
        #expect(!homes.dials(home, from: client, within: .seconds(50)))
        let started = client.node.handshakeCount
        network.run(for: .seconds(10))
        #expect(client.node.handshakeCount == started)
    }

    @Test func `a client on a long-time peer's host does not make a filtered port look open`() {
        let relay = homes.addOpen(1)
        let (home, router) = homes.addHome(2, .cone, meeting: [relay])
        router.filtersByHostOnly = true
        network.run(for: .minutes(12))
        var address = relay.address
        address.port += 1
        let client = homes.addClient(3, at: address, meeting: relay)
        let outer = router.translate(home.address, to: relay.address, at: network.now)
        network.with(client) { $0.meet([outer], at: network.now, into: &$1) }
        network.run(for: .seconds(5))
        #expect(client.has(home) && home.node.record.isHidden)
    }

    @Test(.slow, arguments: [(10, 7), (30, 26), (120, 26)])
    func `keep-alives become frequent only behind a NAT with a very short timeout`(
        timeoutSeconds: Int, keepAliveSeconds: Int
    ) {
        let relay = homes.addOpen(1)
        let (home, router) = homes.addHome(2, .cone, meeting: [relay])
        router.lifetime = .seconds(timeoutSeconds)
        network.run(for: .minutes(5))
        #expect(home.node.keepAliveInterval == .seconds(keepAliveSeconds))
        for number: UInt8 in 10...17 {
            network.run(for: .seconds(11))
            let client = homes.addClient(number, meeting: relay)
            #expect(homes.dials(home, from: client, within: .milliseconds(100)))
            network.with(client) { $0.leave(at: network.now, into: &$1) }
        }
    }

    @Test func `an observer sees a quiet node for as long as its peer holds the state`() {
        let relay = homes.addOpen(1)
        let (home, _) = homes.addHome(2, .cone, meeting: [relay])
        network.run(for: .minutes(5))
        for number: UInt8 in 10...17 {
            network.run(for: .seconds(3))
            #expect(homes.addClient(number, meeting: relay).knows(home))
        }
        let watcher = homes.addClient(18, meeting: relay)
        network.remove(home)
        for _ in 0..<20 {
            network.with(watcher) { $0.askStates(at: network.now, into: &$1) }
            network.run(for: .seconds(2))
        }
        #expect(watcher.knows(relay) && !watcher.knows(home))
    }

    @Test func `a node that has no peers does not count as cut off`() {
        #expect(homes.addHome(2, .cone).0.node.isCutOffFromInternet == false)
    }

    @Test func `a node is cut off from the internet until a bootstrap peer there responds`() {
        let relay = homes.addOpen(1)
        network.cut = [relay.address]
        let (home, _) = homes.addHome(2, .cone, meeting: [relay])
        #expect(home.node.isCutOffFromInternet == false)
        #expect(network.run(for: .seconds(4)) { home.node.isCutOffFromInternet })
        network.cut = []
        #expect(network.run(for: .seconds(10)) { !home.node.isCutOffFromInternet })
    }
}
