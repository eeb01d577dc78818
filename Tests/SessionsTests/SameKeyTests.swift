import Primitives
import Sessions
import TestNetwork
import Testing

/// An address answers with this node's own key: either the node itself, or another one with a copy.
struct SameKeyTests {
    private let network = SessionNetwork(seed: 1)

    @Test func `a node that asks itself knows it, whatever the way was`() {
        let node = network.add(1)
        let outside = PeerAddress(203, 0, 113, 1, port: 7_777)
        // The router hairpins packets sent to its own forwarded port.
        network.filter = { packet in
            (packet.from, packet.to) = (outside, node.address)
            return true
        }
        network.with(node) { $0.inquire(outside, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(1)) { node.own == [outside] })
        #expect(node.twins.isEmpty && node.silent.isEmpty)
    }

    @Test func `another node with the same key is no echo of this one`() {
        let node = network.add(1)
        let copy = network.add(2, keys: 1, sequence: 5, entropy: 1)
        network.with(node) { $0.inquire(copy.address, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(1)) { node.twins == [copy.address] })
        #expect(node.own.isEmpty && node.silent.isEmpty)
    }
}
