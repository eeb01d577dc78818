import Primitives
import Rendezvous
import TestFigures
import Testing

/// Tests how soon a fleet's nodes dial each other, and what that costs them.
struct RendezvousTests {
    private let dht = VirtualDHT(seed: 1)

    /// The hash changes after 40 minutes.
    @Test(.slow, arguments: UInt64(1)...12)
    func `two homes meet, and meet again after both have moved`(seed: UInt64) {
        let dht = VirtualDHT(seed: seed)
        let first = dht.add()
        dht.run(for: .seconds(Int(seed) * 254))
        let second = dht.add()
        #expect(dht.connects(first, second, within: .minutes(1)))
        dht.run(for: .minutes(7))
        first.address.low += 100
        second.address.port += 1
        #expect(dht.connects(first, second, within: .minutes(1)))
    }

    @Test func `a home returns after an outage, and after a restart without routers`() {
        let (first, second) = (dht.add(), dht.add())
        #expect(dht.connects(first, second, within: .minutes(1)))
        second.isOnline = false
        first.situation?.members = []
        dht.run(for: .minutes(12))
        #expect(second.core.isReachable == false)
        second.isOnline = true
        #expect(dht.connects(first, second, within: .minutes(5)))
        let restarted = dht.add(hasRouters: false)
        restarted.core.contacts = second.core.contacts
        #expect(dht.connects(first, restarted, within: .minutes(1)))
    }

    @Test(.slow) func `a hundred false announcements keep nobody out, and cause little traffic`() {
        dht.falsePeers = (0..<100).map { PeerAddress(198, 19, $0, 1, port: 7_777) }
        let first = dht.add()
        dht.run(for: .minutes(10))
        #expect(dht.connects(first, dht.add(), within: .minutes(2)))
        first.byteCount = 0
        dht.run(for: .hours(1))
        show("with false announcements: \(first.byteCount / 3_600) B/s")
        #expect(first.byteCount / 3_600 < 200)
    }

    @Test func `a lookup that a dropout has cut short is soon repeated`() {
        let first = dht.add(hasRouters: false)
        first.core.contacts = dht.nodes.prefix(6).map(\.address)
        first.repliesLeft = 4
        dht.run(for: .seconds(20))
        #expect(first.core.counters.announcements == 1)
        first.repliesLeft = nil
        #expect(dht.connects(first, dht.add(), within: .minutes(1)))
    }

    @Test func `nodes that take announcements and drop them are passed over`() {
        dht.impostors = Set(dht.nodes.filter { $0.id[5] % 2 == 0 }.map(\.address))
        let first = dht.add()
        dht.run(for: .minutes(1))
        #expect(dht.connects(first, dht.add(), within: .minutes(1)))
    }

    @Test(.slow) func `an idle node sends little, a metered one less, and one that is off nothing`()
    {
        let (idle, lost, found, off) = (dht.add(), dht.add(), dht.add(), dht.add())
        idle.situation?.members = [lost.address]
        lost.situation?.isMetered = true
        found.situation?.isMetered = true
        found.situation?.hasDistantPeer = true
        off.situation = nil
        dht.run(for: .hours(8))
        let rates = [idle, lost].map { $0.byteCount / (8 * 3_600) }
        show("idle: \(rates[0]) B/s, metered and cut off: \(rates[1]) B/s")
        #expect((1..<80).contains(rates[0]) && (1..<15).contains(rates[1]))
        #expect(found.byteCount == 0 && off.byteCount == 0 && !off.core.needsRouters)
        (idle.situation, idle.byteCount) = (nil, 0)
        dht.run(for: .minutes(20))
        #expect(idle.byteCount == 0)
    }

    @Test func `only a few nodes of a large fleet use the DHT`() {
        for _ in 0..<250 { dht.add().situation?.nodeCount = 250 }
        dht.run(for: .seconds(10))
        #expect((8...32).contains(dht.members.count { $0.byteCount > 0 }))
    }
}
