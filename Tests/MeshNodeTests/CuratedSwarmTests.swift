import Identity
import MeshNode
import Pieces
import Pipelines
import Policies
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests how whole nodes follow a curator's catalog.
@Suite struct CuratedSwarmTests {
    private let network = NodeNetwork()
    private let curator = NodeKeys.seeded(90_000, suite: .simulated)
    private let other = PieceModel(name: "other", layerCount: 4).signed

    private func add(
        _ number: UInt8, minor: UInt8 = 2, flags: RecordFlags = [], pieceLimit: UInt64 = 100
    ) -> Peer {
        network.add(number, meeting: network.nodes.map(\.address), flags: flags) {
            $0.curatedSwarm = CuratedSwarm(curator: curator.signingKey)
            $0.software = SoftwareVersion(0, minor, 0)
            $0.usesHubAsClient = true
            $0.diskByteLimit = pieceLimit * 4_096
        }
    }

    private func publish(_ models: SignedManifest..., minor: UInt8 = 2, by keys: NodeKeys? = nil) {
        var catalog = CuratedCatalog()
        catalog.minimumVersion = SoftwareVersion(0, minor, 0)
        catalog.models = models.map { .init($0, source: "owner/repository") }
        let policy = catalog.signed(sequence: network.now.nanoseconds, by: keys ?? curator)
        network.with(network.nodes[0]) { $0.publish(policy, at: network.now, into: &$1) }
        network.run(for: .seconds(5))
    }

    /// Runs the network with a hub that delivers every piece at once.
    private func runWithHub() {
        for _ in 0..<20 {
            for peer in network.nodes {
                while let order = peer.node.hubOrder {
                    peer.disk.insert(order.piece.root)
                    network.with(peer) {
                        $0.finish(order, isStored: true, at: network.now, into: &$1)
                    }
                }
            }
            network.run(for: .milliseconds(500))
        }
    }

    @Test func `only the curator changes the models`() {
        let (_, second) = (add(1), add(2))
        publish(network.model)
        runWithHub()
        #expect(second.node.ownState.holdings.map(\.hasAllPieces) == [true])
        publish(other, by: second.keys)
        #expect(second.loaded(network.digest) != nil)
        publish(other)
        runWithHub()
        #expect(second.node.ownState.holdings.map(\.model) == [other.manifest.digest])
        #expect(second.loaded(other.manifest.digest) != nil)
    }

    @Test func `a key that has been replaced changes no models`() {
        let (first, second) = (add(1), add(2))
        let new = NodeKeys.seeded(90_001, suite: .simulated)
        var catalog = CuratedCatalog()
        catalog.models = [.init(network.model, source: "owner/repository")]
        catalog.keys.replace(curator, with: new.signingKey)
        let policy = catalog.signed(sequence: 1, by: curator, and: new)
        network.with(first) { $0.publish(policy, at: network.now, into: &$1) }
        network.run(for: .seconds(5))
        publish(other)
        #expect(first.node.curatedModelNames == ["other"])
        #expect(second.node.curatedModelNames == ["network"])
    }

    @Test func `nodes cover all models of the catalog`() {
        let peers = (1...4).map { add($0) }
        publish(network.model, other)
        runWithHub()
        for model in [network.digest, other.manifest.digest] {
            #expect(Set(peers.compactMap { $0.loaded(model) }.flatMap(\.range)).count == 4)
        }
    }

    @Test func `a node below the minimum version stops, and is not used if it goes on`() {
        let old = add(1)
        _ = network.add(2, meeting: [old.address], layers: 4) {
            $0.software = SoftwareVersion(0, 2, 0)
        }
        publish(network.model)
        runWithHub()
        #expect(old.loaded(network.digest) != nil)
        publish(network.model, minor: 3)
        #expect(old.loaded(network.digest) == nil)
        let client = add(3, minor: 3, flags: .transient)
        network.run(for: .seconds(1))
        let request = network.open(client)
        network.run(for: .seconds(3))
        #expect(client.failed[request] == .layersMissing([LayerRange(0, 4)]))
    }

    @Test func `a stranger's model can't take a name of the catalog, or add one`() {
        let namesake = PieceModel(name: "network", layerCount: 4).signed
        let first = add(1)
        let stranger = network.add(2, meeting: [first.address], layers: 4)
        network.with(stranger) {
            let pieces = [PieceStatus](repeating: .complete, count: 5)
            $0.addModel(other, pieces: pieces, isServed: true, at: network.now, into: &$1)
        }
        publish(namesake)
        let client = add(3, flags: .transient)
        for name in ["network", "other"] {
            network.with(client) {
                $0.findModel(.name(name), isServed: false, at: network.now, into: &$1)
            }
        }
        network.run(for: .seconds(3))
        #expect(Set(client.found) == [namesake])
        #expect(Set(client.denied) == [.name("other")])
    }

    @Test func `a small disk keeps room for the piece that clients need`() {
        let peer = add(1, pieceLimit: 3)
        publish(network.model)
        runWithHub()
        #expect(peer.node.ownState.holdings.map(\.hasEnds) == [true])
        #expect(peer.loaded(network.digest)?.count == 2)
    }

    @Test func `a hub that has failed gets a rest, and then another turn`() throws {
        let peer = add(1)
        publish(network.model)
        let next = peer.node.hubOrder
        let order = try #require(next)
        network.with(peer) { $0.finish(order, isStored: false, at: network.now, into: &$1) }
        runWithHub()
        #expect(peer.loaded(network.digest) == nil)
        network.run(for: .minutes(2))
        runWithHub()
        #expect(peer.loaded(network.digest) != nil)
    }

    @Test func `a client looks for holders again when its hub fails late`() throws {
        let holder = add(1)
        publish(network.model)
        runWithHub()
        let client = add(2, flags: .transient)
        network.with(client) {
            $0.findModel(.name("network"), isServed: false, at: network.now, into: &$1)
        }
        network.run(for: .seconds(3))
        network.with(client) {
            $0.fetch(model: network.digest, pieceIndex: 0, at: network.now, into: &$1)
        }
        network.run(for: .minutes(1))
        let next = client.node.hubOrder
        let order = try #require(next)
        network.with(client) { $0.finish(order, isStored: false, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        #expect(client.knows(holder))
    }

    @Test(.slow) func `a full disk makes room when the holders of the embedding have left`() {
        let founders = (1...2).map { add($0) }
        publish(network.model)
        runWithHub()
        let others = (5...6).map { add($0, pieceLimit: 3) }
        for _ in 0..<2 { runWithHub() }
        var holderCount: Int {
            others.count { $0.node.ownState.holdings.contains(where: \.hasEnds) }
        }
        #expect(holderCount == 0)
        founders.forEach(network.remove)
        for _ in 0..<40 { runWithHub() }
        #expect(holderCount == 1)
        #expect(others.compactMap { $0.loaded(network.digest)?.count }.sorted() == [2, 3])
    }

    @Test(arguments: [false, true])
    func `a node announces only the layers that its traffic limits pay for`(isMonthly: Bool) {
        let peer = add(1)
        func allow(pieceCount: Int) {
            network.with(peer) {
                $0.setPieceBudget(
                    byteCount: isMonthly ? nil : pieceCount * 4_096,
                    downloadLimit: isMonthly ? UInt64(pieceCount) * 4_096 : .max, at: network.now,
                    into: &$1)
            }
        }
        allow(pieceCount: 0)
        publish(network.model)
        allow(pieceCount: 3)
        network.run(for: .seconds(40))
        #expect(peer.node.ownState.pending.map(\.layers.count) == [2])
        allow(pieceCount: 0)
        #expect(peer.node.ownState.pending == [])
        allow(pieceCount: 100)
        for _ in 0..<30 { runWithHub() }
        #expect(peer.loaded(network.digest)?.count == 4)
    }
}
