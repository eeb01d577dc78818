import Identity
import MeshNode
import Primitives
import Simulation
import TestFigures
import TestNetwork
import Testing
import Wire

/// Nodes behind routers meet through a common peer.
struct HomeTests {
    private let homes = HomeNetwork()
    private var network: NodeNetwork { homes.network }

    @Test(arguments: [SimulatedRouter.Kind.cone, .fullCone, .firewall])
    func `two homes whose routers keep their ports speak directly, soon after both started`(
        kind: SimulatedRouter.Kind
    ) {
        let open = homes.addOpen(1)
        let (one, _) = homes.addHome(2, kind, meeting: [open])
        let (other, _) = homes.addHome(3, .cone, meeting: [open])
        #expect(network.run(for: .seconds(5)) { one.has(other) && other.has(one) })
        #expect(
            network.run(for: .seconds(5)) {
                !one.node.isRelayed(other.id) && !other.node.isRelayed(one.id)
            })
        // The common peer is no longer needed.
        network.remove(open)
        network.run(for: .minutes(2))
        #expect(one.has(other) && !one.notes.contains(.lost(other.id)))
    }

    @Test(.slow) func `two homes whose routers change their ports speak through a relay`() {
        let open = homes.addOpen(1)
        let others = (7...8).map { homes.addOpen($0, meeting: [open]) }
        let (one, _) = homes.addHome(2, .symmetric, meeting: [open])
        let (other, _) = homes.addHome(3, .symmetric, meeting: [open])
        #expect(network.run(for: .seconds(8)) { one.has(other) && other.has(one) })
        network.run(for: .minutes(3))
        #expect(one.has(other) && one.node.isRelayed(other.id))
        #expect(others.allSatisfy { one.has($0) })
        #expect(one.node.record.reach?.ipv4 == .hard && open.node.record.reach?.ipv4 == .open)
    }

    @Test func `a session goes on when a router changes its address`() {
        let open = homes.addOpen(1)
        let (one, router) = homes.addHome(2, .cone, meeting: [open])
        let (other, _) = homes.addHome(3, .cone, meeting: [open])
        #expect(network.run(for: .seconds(10)) { one.has(other) && !one.node.isRelayed(other.id) })
        network.run(for: .seconds(30))
        router.move(to: PeerAddress(198, 51, 99, 1, port: 1))
        network.run(for: .minutes(1))
        #expect(one.has(other) && one.has(open))
        #expect(!one.notes.contains(.lost(other.id)) && !other.notes.contains(.lost(one.id)))
    }

    @Test(arguments: [0, 2, 4, 8])
    func `a request goes on soon after a stage's router has restarted`(downtime: Int) {
        let open = homes.addOpen(1)
        let (holder, router) = homes.addHome(2, .cone, meeting: [open], layers: 4)
        network.run(for: .seconds(40))
        homes.flags = .transient
        let (entry, _) = homes.addHome(3, .cone, meeting: [open])
        network.run(for: .seconds(2))
        let id = network.with(entry) {
            $0.openRequest(
                model: network.digest, positionLimit: 64, patience: .seconds(30), at: network.now,
                into: &$1)
        }
        #expect(network.run(for: .seconds(10)) { entry.opened[id] != nil })
        network.run(for: .seconds(1))
        let filter = network.filter
        network.filter = { $0.from != holder.address && filter(&$0) && $0.to != holder.address }
        let row = [UInt8](repeating: 1, count: 16)
        network.with(entry) {
            $0.step(
                id, position: 0, rowCount: 1, resultCount: 1, rows: row, at: network.now, into: &$1)
        }
        network.run(for: .seconds(downtime))
        router.move(to: PeerAddress(198, 51, 99, 1, port: 1))
        network.filter = filter
        #expect(network.run(for: .seconds(8)) { entry.done.count == 1 })
    }

    @Test(.slow, arguments: [(30, 26_000), (60, 49_500), (180, 99_000)])
    func `anchors get packets as seldom as the router was measured to allow`(
        lifeSeconds: Int, milliseconds: Int
    ) {
        let first = homes.addOpen(1)
        let hosts = (10..<30).map { homes.addOpen($0, meeting: [first]) }
        network.run(for: .seconds(10))
        let (home, router) = homes.addHome(2, .cone, meeting: [first])
        router.lifetime = .seconds(lifeSeconds)
        // Helpers are whom the node has met lately.
        for _ in 0..<12 {
            network.run(for: .seconds(100))
            for host in hosts where !home.has(host) {
                network.with(home) { $0.reach(host.id, at: network.now, into: &$1) }
            }
        }
        #expect(home.node.keepAliveInterval == .milliseconds(milliseconds))
        network.run(for: .minutes(5))
        let stranger = homes.addOpen(3)
        network.with(stranger) { $0.meet([first.address], at: network.now, into: &$1) }
        network.run(for: .seconds(5))
        network.with(stranger) { $0.lookUp(home.id, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(5)) { stranger.has(home) })
    }

    @Test func `nodes in one home use its own addresses`() {
        let open = homes.addOpen(1)
        let (one, _) = homes.addHome(2, .cone, meeting: [open])
        let other = homes.addRoommate(4, of: one, meeting: [open])
        #expect(network.run(for: .seconds(5)) { one.has(other) && other.has(one) })
        network.run(for: .seconds(5))
        #expect(one.node.address(of: other.id) == other.address)
    }

    @Test func `a published port is known after one stranger has called there`() {
        let open = homes.addOpen(1)
        let (guest, router) = homes.addHome(2, .fullCone)
        // The host of a container hands on what comes to its port.
        let published = router.translate(
            guest.address, to: PeerAddress(203, 0, 113, 1, port: 1), at: network.now)
        router.lifetime = .hours(1)
        network.with(open) { $0.meet([published], at: network.now, into: &$1) }
        #expect(
            network.run(for: .seconds(3)) {
                open.node.knownStates.contains { $0.record.addresses.contains(published) }
            })
        let late = homes.addOpen(4, meeting: [open])
        #expect(network.run(for: .seconds(3)) { late.has(guest) })
        #expect(late.node.address(of: guest.id) == published)
    }

    @Test(.slow) func `one relay connects more pairs than a home has neighbours`() {
        let open = homes.addOpen(1)
        let peers = (0..<20).map { homes.addHome(UInt8(20 + $0), .symmetric, meeting: [open]).0 }
        network.run(for: .seconds(15))
        for one in peers {
            for other in peers where other !== one {
                network.with(one) { $0.reach(other.id, at: network.now, into: &$1) }
            }
        }
        #expect(network.run(for: .seconds(5)) { peers.allSatisfy { $0.node.peerCount == 20 } })
    }

    @Test func `a home that has called hundreds does not take an answer for a stranger's call`() {
        let open = homes.addOpen(1)
        let (home, router) = homes.addHome(2, .cone, meeting: [open])
        let first = PeerAddress(203, 0, 9, 1, port: 4_000)
        network.with(home) { $0.meet([first], at: network.now, into: &$1) }
        network.run(for: .seconds(5))
        let others = (0..<200).map { PeerAddress(203, 1, UInt8($0), 1, port: 4_000) }
        for (number, address) in others.enumerated() {
            let keys = NodeKeys.seeded(UInt64(500 + number), suite: .simulated)
            let record = NodeRecord(keys: keys, sequence: 1, addresses: [address])
            network.with(home) { $0.meet([record], at: network.now, into: &$1) }
        }
        let late = homes.addOpen(9)
        let outer = router.translate(home.address, to: first, at: network.now)
        network.with(late) { $0.meet([outer], at: network.now, into: &$1) }
        network.run(for: .seconds(5))
        #expect(late.has(home) && home.node.record.reach?.isOpen == false)
    }

    /// Twenty homes of all kinds: who needs a relay has one, and every pair can speak.
    @Test(.slow) func `of twenty mixed homes every two can speak with each other`() {
        let open = homes.addOpen(1)
        let hosts = [open] + (2...4).map { homes.addOpen($0, meeting: [open]) }
        let kinds: [SimulatedRouter.Kind] = [.cone, .cone, .symmetric, .firewall, .fullCone]
        let peers = (0..<20).map { number in
            homes.addHome(UInt8(20 + number), kinds[number % 5], meeting: [hosts[number % 4]]).0
        }
        network.run(for: .seconds(40))
        var failures: [String] = []
        for one in peers {
            for other in peers where other !== one {
                network.with(one) { $0.reach(other.id, at: network.now, into: &$1) }
                if !network.run(for: .seconds(6), until: { one.has(other) }) {
                    failures.append("\(one.id.short) \(other.id.short)")
                }
            }
        }
        #expect(failures.isEmpty, "\(failures.count) of 380: \(failures.prefix(10))")
    }
}
