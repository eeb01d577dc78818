import Identity
import Primitives
import Sessions
import TestNetwork
import Testing

/// A busy computer or a full queue delays replies for longer than any fixed timeout.
struct SlowPeerTests {
    @Test(arguments: [1_200, 2_500, 4_000, 7_000])
    func `a peer that replies late is reached by a node that keeps dialing`(milliseconds: Int) {
        let network = SessionNetwork(seed: 1)
        network.link = SimulatedLink(latency: .milliseconds(milliseconds / 2))
        let (a, b) = (network.add(1), network.add(2))
        for _ in 0..<40 where a.established.isEmpty {
            network.connect(a, to: b)
            network.run(for: .milliseconds(500))
        }
        #expect(a.established == [b.id])
        // A reply within the usual five attempts keeps the first handshake alive.
        #expect(a.unreachable.isEmpty == (milliseconds < 3_750))
    }

    @Test func `a slow peer that then dies is still given up`() {
        let network = SessionNetwork(seed: 1)
        network.link = SimulatedLink(latency: .milliseconds(600))
        let (a, b) = (network.add(1), network.add(2))
        network.connect(a, to: b)
        network.run(for: .milliseconds(700))
        network.filter = { $0.to != b.address }
        #expect(network.run(for: .seconds(15)) { a.unreachable == [b.id] })
        #expect(a.established.isEmpty)
    }

    @Test(arguments: [(4, true), (40, false)])
    func `a record that arrives after its request has timed out is used for a while`(
        seconds: Int, isUsed: Bool
    ) {
        let network = SessionNetwork(seed: 1)
        network.link = SimulatedLink(latency: .seconds(seconds / 2))
        let (a, b) = (network.add(1), network.add(2))
        network.with(a) { $0.inquire(b.address, at: network.now, into: &$1) }
        network.run(for: .seconds(60))
        #expect(a.silent == [b.address])
        #expect(a.introduced.map(\.id) == (isUsed ? [b.id] : []))
    }
}
