import MeshNode
import Primitives
import Testing
import Wire

/// Tests what a node concludes from gossip and provider records about a model's holders.
@Suite struct ModelHoldersTests {
    private var mesh = MeshSketch()
    private let missing = [LayerRange(2, 4)]

    private var absence: RequestEnd { mesh.holders.absence(of: missing) { _ in "tiny" } }

    private func shortage(neighborhoodLimit: Int = 128) -> ModelShortage? {
        mesh.holders.shortage(
            for: mesh.model.signed.manifest, neighborhoodLimit: neighborhoodLimit
        ) { _, _ in nil }
    }

    @Test mutating func `loading nodes explain missing layers before nodes in use do`() {
        mesh.add(1, holding: 0..<2)
        #expect(absence == .layersMissing(missing))
        mesh.add(2, holding: 0..<0)
        mesh.states[2]?.presence = .userActive
        #expect(absence == .holdersNotIdle(missing, nodeCount: 1, .userActive))
        let pending = mesh.holding(3..<4)
        mesh.states[1]?.pending = [pending]
        #expect(absence == .layersLoading(missing, nodeCount: 1))
    }

    @Test mutating func `another model with the same name is pointed out`() {
        mesh.add(1, holding: 0..<4)
        mesh.states[1]?.holdings[0].model = Digest(.zero)
        #expect(absence == .namesake(pinned: mesh.model.digest, served: Digest(.zero)))
    }

    @Test mutating func `a shortage is reported only if every holder is known`() {
        mesh.add(1, holding: 0..<1)
        #expect(shortage()?.nodeCount == 1)
        #expect(shortage(neighborhoodLimit: 1) == nil)
        mesh.advertise(2, holding: 1..<2)
        #expect(shortage() == nil)
    }

    @Test mutating func `the holders of the rarest layer are extrapolated to the swarm`() {
        for (number, layers) in [(1, 0..<2), (2, 0..<1), (3, 2..<4)] {
            mesh.add(number, holding: layers)
        }
        // Layer 1 is on two of the four nodes, counting this one.
        #expect(
            mesh.holders.expectedHolderCount(of: LayerRange(0, 2), nodeCountEstimate: 100) == 50)
    }

    @Test mutating func `only idle holders of the wanted layers are probed`() {
        for (number, layers) in [(1, 0..<2), (2, 1..<3), (3, 2..<4)] {
            mesh.add(number, holding: layers)
        }
        mesh.states[3]?.presence = .userActive
        #expect(mesh.holders.idlePeers(holding: missing[0]) == [MeshSketch.record(2)])
    }

    @Test mutating func `distant layers count while another node's provider record is recent`() {
        mesh.advertise(0, holding: 0..<1)
        mesh.advertise(1, holding: 2..<4)
        var ads = AdHolders()
        for ad in mesh.ads { ads.add(ad, at: mesh.now) }
        let held = [149, 150].map { [mesh] in
            ads.heldLayers(
                of: mesh.model.digest, layerCount: 4, except: MeshSketch.id(0),
                at: mesh.now + .seconds($0))
        }
        #expect(held == [[false, false, true, true], [false, false, false, false]])
    }

    @Test func `each block of layers is looked up once, and at most eight at a time`() {
        let model = mesh.model.digest
        #expect(LayerBlock.covering([7, 8, 9, 31], of: model).map(\.number) == [0, 1, 3])
        #expect(LayerBlock.covering(Array(0..<100), of: model).map(\.number) == Array(0..<8))
    }
}
