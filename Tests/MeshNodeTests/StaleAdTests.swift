import Identity
import MeshNode
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

/// Tests provider records that outlive the layers that they list.
@Suite struct StaleAdTests {
    private var mesh = MeshSketch()

    @Test mutating func `a node's state overrules its provider record`() {
        let all = [LayerRange(0, 4)]
        mesh.advertise(0, holding: 0..<4)
        mesh.advertise(1, holding: 0..<4)
        #expect(mesh.planner.areHeld(all))
        mesh.add(1, holding: 0..<0)
        #expect(!mesh.planner.areHeld(all))
        mesh.states[1]?.holdings = []
        #expect(!mesh.planner.areHeld(all))
    }

    @Test mutating func `a refuted provider record stays out until a newer one arrives`() {
        mesh.advertise(1, holding: 0..<4)
        var ads = AdHolders()
        func isHeld(after ad: Ad) -> Bool {
            ads.add(ad, at: mesh.now)
            return ads.heldLayers(
                of: mesh.model.digest, layerCount: 4, except: MeshSketch.id(0), at: mesh.now)[0]
        }
        #expect(isHeld(after: mesh.ads[0]))
        ads.refute(mesh.model.digest, at: MeshSketch.id(1))
        #expect(!isHeld(after: mesh.ads[0]))
        let newer = Ad(
            holding: mesh.holding(0..<4), sequence: 2, lifetimeSeconds: 600,
            record: MeshSketch.record(1), keys: MeshSketch.keys(1))
        #expect(isHeld(after: newer))
    }

    @Test func `a client runs the layers itself when their holder returns without the model`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let holder = network.add(2, meeting: [first.address], layers: 4)
        network.run(for: .seconds(8))
        network.remove(holder)
        _ = network.add(2, meeting: [first.address], sequence: 2_000)
        network.run(for: .seconds(3))
        let client = network.add(3, meeting: [first.address], flags: [.transient]) {
            $0.runsOwnLayers = true
        }
        network.with(client) {
            $0.addModel(
                network.model, pieces: Array(repeating: .complete, count: 5), isServed: false,
                at: network.now, into: &$1)
        }
        network.run(for: .seconds(1))
        let request = network.open(client, patience: .seconds(5))
        network.run(for: .seconds(2))
        #expect(client.opened[request]?.map(\.node) == [client.id])
    }
}
