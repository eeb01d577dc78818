import Circle
import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import Sessions
import Simulation
import TestNetwork
// Nearly every test of this module uses a network.
@_exported public import TestNodes
import Testing
import Wire

/// Short names for what tests ask of a peer and its store.
extension Peer {
    var store: MemoryStore {
        guard let store = driver.store as? MemoryStore else { preconditionFailure("another store") }
        return store
    }

    var disk: Set<Digest> {
        get { store.pieces }
        set { store.pieces = newValue }
    }

    var manifests: [SignedManifest] {
        get { store.manifests }
        set { store.manifests = newValue }
    }

    var hasCacheRoom: Bool {
        get { cacheCountMaximum > 0 }
        set { cacheCountMaximum = newValue ? .max : 0 }
    }

    /// The layers that its driver has in memory.
    var loaded: [Digest: LayerRange] {
        Dictionary(uniqueKeysWithValues: driver.loaded.values.map { ($0.model, $0.layers) })
    }

    /// The layers of a model that its node announces.
    func loaded(_ model: Digest) -> LayerRange? {
        node.ownState.holding(of: model).map(\.layers).flatMap { $0.isEmpty ? nil : $0 }
    }

    var ended: [RequestID: RequestEnd] { failed }
    var seeds: [NodeRecord] { driver.saved.seeds }
    var sharedModels: SharedModels { driver.saved.models ?? SharedModels() }
    func knows(_ other: Peer) -> Bool { node.knownStates.contains { $0.state.id == other.id } }
    func has(_ other: Peer) -> Bool { node.hasPeer(other.id) }
}

/// A network whose broken invariants fail the running test.
class TestedNetwork: PeerNetwork<Peer> {
    private var violations: Set<String> = []

    override func report(violation: String, on peer: Peer) {
        guard violations.insert(violation).inserted else { return }
        Issue.record("the node at \(peer.address): \(violation)")
    }
}

/// Whole nodes five milliseconds apart, which share one model of four layers.
final class NodeNetwork: TestedNetwork {
    static let layerCount = 4
    /// Every datagram that was sent.
    private(set) var log: [Packet] = []

    init(hiddenSize: Int = 4, pieceByteCount: UInt64 = 4_096) {
        model = Self.model(hiddenSize: hiddenSize, pieceByteCount: pieceByteCount)
        super.init(seed: 1, start: .origin + .seconds(100))
        filter = { [unowned self] packet in
            log.append(packet)
            return true
        }
    }

    let model: SignedManifest

    private static func model(hiddenSize: Int, pieceByteCount: UInt64) -> SignedManifest {
        let pieces = (0...NodeNetwork.layerCount).map { index in
            PieceEntry(
                byteCount: pieceByteCount,
                root: PieceEntry.root(of: [Digest.of([UInt8(index)], for: .chunk)]))
        }
        let manifest = ModelManifest(
            name: "network", license: "none", layerCount: NodeNetwork.layerCount,
            hiddenSize: hiddenSize, shape: [], pieces: pieces)
        return SignedManifest(manifest, keys: .seeded(99, suite: .simulated))
    }

    var digest: Digest { model.manifest.digest }

    /// A node at 10.0.0.`number`. It says it is there, unless `isSilentOnAddress`.
    func add(
        _ number: UInt8, meeting others: [PeerAddress] = [], flags: RecordFlags = [],
        layers: Int? = nil, isSilentOnAddress: Bool = false, advertising: [PeerAddress] = [],
        sequence: UInt64 = 1_000, change: (inout NodeSettings) -> Void = { _ in }
    ) -> Peer {
        let keys = NodeKeys.seeded(UInt64(number), suite: .simulated)
        let address = PeerAddress(10, 0, 0, number, port: 4_000)
        var settings = NodeSettings(swarm: SwarmKey(name: "network"), firstSequence: sequence)
        settings.suite = .simulated
        settings.puzzleBitCount = 0
        settings.sessions.puzzleBitCount = 0
        settings.flags = flags
        settings.memoryByteCount = 1 << 20
        settings.layerLimit = layers
        settings.advertisedAddresses = advertising
        change(&settings)
        var random = SeededRandom(seed: UInt64(number) + sequence)
        let node = Node(
            keys: keys, addresses: isSilentOnAddress ? [] : [address], settings: settings,
            entropy: Bytes32(random: &random), seed: random.next(), at: now)
        let peer = Peer(node, at: address, store: MemoryStore())
        nodes.append(peer)
        if layers != nil {
            peer.store.add(piecesOf: model.manifest)
            with(peer) {
                $0.addModel(
                    self.model,
                    pieces: Array(repeating: .complete, count: NodeNetwork.layerCount + 1),
                    isServed: true, at: self.now, into: &$1)
            }
        }
        if !others.isEmpty { with(peer) { $0.meet(others, at: self.now, into: &$1) } }
        return peer
    }

    /// The power goes: nothing more is sent, and nobody is told.
    func remove(_ peer: Peer) {
        stop(peer)
        nodes.removeAll { $0 === peer }
    }

    /// Speaks to a node, answers what it asks of its shell, and sends what it wants sent.
    @discardableResult
    func with<Result>(_ peer: Peer, _ body: (inout Node, inout Outbox) -> Result) -> Result {
        let result = body(&peer.node, &outbox)
        act(peer) { _, _, _ in }
        return result
    }

    /// A peer's clock jumps ahead of the others'.
    func moveClock(of peer: Peer, ahead time: Interval) { peer.clockLead = peer.clockLead + time }

    func open(_ peer: Peer, patience: Interval = .seconds(2), model: Digest? = nil) -> RequestID {
        with(peer) {
            $0.openRequest(
                model: model ?? self.digest, positionLimit: 16, patience: patience, at: self.now,
                into: &$1)
        }
    }
}
