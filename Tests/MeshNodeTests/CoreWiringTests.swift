import Identity
import MeshNode
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests that a node passes messages to its cores.
struct CoreWiringTests {
    @Test func `every kind of message has a core that receives it, and no other byte has`() {
        let network = NodeNetwork()
        let peer = network.add(1, flags: [.transient])
        let unrouted = (0...UInt8.max).filter { byte in
            let before = peer.node.counters.unknownKinds
            network.with(peer) {
                $0.receive(message: [byte], from: NodeID(.zero), at: network.now, into: &$1)
            }
            return peer.node.counters.unknownKinds > before
        }
        #expect(unrouted == (0...UInt8.max).filter { MessageKind(rawValue: $0) == nil })
    }
}
