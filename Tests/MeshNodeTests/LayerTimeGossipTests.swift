import MeshNode
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct LayerTimeGossipTests {
    @Test func `a corrected time per layer reaches the neighbors, and the layers stay`() {
        let network = NodeNetwork()
        let holder = network.add(1, layers: 4)
        let other = network.add(2, meeting: [holder.address], layers: 4)
        let isReady = network.run(for: .seconds(20)) {
            holder.loaded(network.digest) != nil && other.knows(holder)
        }
        #expect(isReady)
        network.with(holder) {
            $0.setLayerTime(microseconds: 4_321, of: network.digest, at: network.now, into: &$1)
        }
        let hasArrived = network.run(for: .seconds(20)) {
            other.node.knownStates.contains { $0.state.layerMicroseconds == 4_321 }
        }
        #expect(hasArrived && holder.loaded(network.digest) == LayerRange(0, 4))
    }
}
