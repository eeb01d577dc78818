import Circle
import Identity
import MeshNode
import Pieces
import Platform
import Primitives
import Runtime
import Sessions
import Simulation
import Store
import TestNetwork
import TestNodes
import Wire

/// A real model store, as the store of a node in virtual time.
final class RealStore: SimulatedStore {
    let store: ModelStore
    var isFull = false
    var receivedPieces: [PieceEntry] = []
    /// The last look at the store, or nil if that has changed since.
    var last: (facts: StoreFacts, needs: StoreNeeds)?

    init(_ store: ModelStore) { self.store = store }

    func add(_ signed: SignedManifest) -> Model? {
        let known = store.model(signed.manifest.digest)
        if known == nil, !isFull { try? store.add(signed) }
        last = nil
        return (signed, store.statuses(of: signed.manifest), known?.isKept ?? false)
    }

    func find(_ query: ManifestQuery) -> Model? {
        let model = (store.currentModels() + store.models()).first { query.matches($0.manifest) }
        return model.map { ($0.signed, store.statuses(of: $0.manifest), $0.isKept) }
    }

    func delete(_ model: Digest) {
        try? store.delete(model)
        last = nil
    }

    func chunk(_ index: Int, of piece: PieceEntry) -> [UInt8]? {
        try? store.readChunk(index, of: piece)
    }

    func digests(of piece: PieceEntry) -> [Digest]? { store.chunkDigests(of: piece) }

    func begin(_ piece: PieceEntry, digests: [Digest]) {
        if !isFull { _ = try? store.begin(piece, chunkDigests: digests) }
    }

    func write(_ bytes: [UInt8], at index: Int, of piece: PieceEntry) {
        guard !isFull else { return }
        _ = try? store.store(bytes, chunk: index, of: piece)
        receivedPieces.append(piece)
    }

    func finish(_ piece: PieceEntry) -> Bool {
        last = nil
        return store.isComplete(piece)
    }

    func remove(_ piece: PieceEntry) { try? store.evict(piece) }
}

extension Peer {
    var disk: RealStore {
        guard let disk = driver.store as? RealStore else { preconditionFailure("another store") }
        return disk
    }

    var store: ModelStore { disk.store }
}

/// Three computers of a household in virtual time.
final class StoreNetwork: PeerNetwork<Peer> {
    /// Has every published piece.
    let hub: ModelStore
    private let folder = "/dev/shm/bored-test-\(SystemEntropy.seed())"

    init(seed: UInt64) throws {
        hub = ModelStore(path: folder + "/hub")
        super.init(seed: seed)
        for index in 0..<3 {
            let store = ModelStore(path: "\(folder)/\(index)")
            try Files.makeDirectory(store.path + "/manifests")
            // Clocks that disagree, and that are far enough ahead of the real one to hide it.
            store.noteVersion(1 << 44 + UInt64(random.below(3)))
            nodes.append(Peer(makeNode(index), at: .numbered(index), store: RealStore(store)))
        }
        for index in 0..<3 { boot(index) }
    }

    deinit { Files.removeAll(folder) }

    private func makeNode(_ index: Int) -> Node {
        var settings = NodeSettings(
            swarm: SwarmKey(name: "home"), firstSequence: now.since(.origin).milliseconds)
        (settings.suite, settings.puzzleBitCount) = (.simulated, 0)
        (settings.sessions.puzzleBitCount, settings.memoryByteCount) = (0, 1 << 30)
        (settings.circle.key, settings.circle.name) = (.fleet, "pc\(index)")
        (settings.circle.isHome, settings.circle.hasInventory) = (true, true)
        return Node(
            keys: .seeded(UInt64(index + 1), suite: .simulated), addresses: [.numbered(index)],
            settings: settings, entropy: Bytes32(random: &random), seed: random.next(), at: now)
    }

    func boot(_ index: Int) {
        let computer = nodes[index]
        computer.disk.last = nil
        start(computer, as: makeNode(index))
        act(computer) { node, now, outbox in
            node.meet((0..<3).filter { $0 != index }.map { .numbered($0) }, at: now, into: &outbox)
        }
    }

    /// Lets time pass, with a look at each store every two seconds.
    func idle(seconds: Int) {
        for _ in 0..<seconds / 2 {
            for computer in nodes where computer.isUp { look(at: computer) }
            run(for: .seconds(2))
        }
    }

    private func look(at computer: Peer) {
        let (store, facts) = (computer.store, computer.node.storeFacts(at: now))
        if let (known, needs) = computer.disk.last, known == facts {
            act(computer) { $0.setNeeds(needs, at: $1, into: &$2) }
        } else {
            let needs = StoreUpkeep.tend(
                store, facts, spareByteCount: computer.disk.isFull ? 0 : .max)
            var inventory = Inventory(of: computer.node.id)
            inventory.copies = store.copies()
            computer.disk.last = (facts, needs)
            act(computer) {
                $0.setInventory(inventory, at: $1, into: &$2)
                $0.setNeeds(needs, at: $1, into: &$2)
            }
            if needs.superseded.contains(where: { !store.contains($0.model) }) {
                computer.disk.last = nil
            }
        }
        guard let order = computer.node.hubOrder else { return }
        let isStored = (try? copy(order.piece, to: computer)) != nil
        act(computer) { $0.finish(order, isStored: isStored, at: $1, into: &$2) }
    }

    /// Stores a piece as a download does. Every piece here is one chunk.
    func copy(_ piece: PieceEntry, to computer: Peer) throws {
        _ = try computer.store.begin(piece, chunkDigests: hub.chunkDigests(of: piece) ?? [])
        _ = try computer.store.store(hub.readChunk(0, of: piece) ?? [], chunk: 0, of: piece)
        computer.disk.last = nil
    }
}
