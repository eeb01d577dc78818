import MeshNode
import Pieces
import Pipelines
import Primitives
import TestNetwork
import Testing
import Identity
import Wire

/// Tests that the DHT nodes at a popular model's topics are spared.
@Suite struct TopicLoadTests {
    @Test func `a newcomer asks the DHT only for what its neighbors lack`() {
        let network = NodeNetwork()
        let holder = network.add(1, layers: 4)
        network.run(for: .seconds(5))
        let client = network.add(2, meeting: [holder.address], flags: .transient)
        func find(_ name: String) {
            network.with(client) {
                $0.findModel(.name(name), isServed: false, at: network.now, into: &$1)
            }
            network.run(for: .milliseconds(300))
        }
        find("network")
        let request = network.open(client)
        network.run(for: .milliseconds(300))
        #expect(client.opened[request] != nil)
        #expect(client.node.topicLoad.lookupCount == 0)
        find("unknown")
        #expect(client.node.topicLoad.lookupCount > 0)
        #expect(client.denied.first == .name("unknown"))
    }

    @Test func `a model is widespread once neighbors in 16 networks have it`() {
        var mesh = MeshSketch()
        for number in 1...15 { mesh.add(number, holding: 0..<1) }
        #expect(!mesh.holders.isWidespread)
        mesh.add(16, holding: 0..<1)
        #expect(mesh.holders.isWidespread)
    }
}
