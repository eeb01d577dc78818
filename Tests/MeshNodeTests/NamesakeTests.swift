import Identity
import MeshNode
import Pieces
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests the search for a name that two different models share.
@Suite struct NamesakeTests {
    @Test(arguments: [0, 5, 20, 2_000])
    func `a search by name stores one model, however slow the disk`(headStartMilliseconds: Int) {
        let models = [2, 3].map { PieceModel(name: "mine", layerCount: $0) }
        let network = DiskNetwork(models)
        for model in models { network.give(model, to: network.add()) }
        network.run(for: .seconds(3))
        let newcomer = network.add { $0.flags = [.transient] }
        network.nodes[newcomer].store.confirmsManifests = false
        network.run(for: .milliseconds(headStartMilliseconds))
        network.act(newcomer) { node, now, outbox in
            node.findModel(.name("mine"), isServed: false, at: now, into: &outbox)
        }
        network.run(for: .seconds(4))
        #expect(Set(network.nodes[newcomer].manifests.map(\.manifest.digest)).count == 1)
    }
}
