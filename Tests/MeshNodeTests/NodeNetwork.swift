import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import Sessions
import TestNetwork
import Wire

/// A whole node, its shell, and what it told.
final class Peer: NetworkNode<PeerAddress> {
    let keys: NodeKeys
    var node: Node
    /// Whether its shell has room for a KV cache.
    var opensCaches = true
    var ignoresOffers = false
    /// How many KV caches fit into its memory.
    var cacheCountMaximum = Int.max
    var caches: Set<RequestID> = []
    var notes: [NodeLogEntry] = []
    var opened: [RequestID: [StageAssignment]] = [:]
    var failed: [RequestID: RequestEnd] = [:]
    var waiting: [RequestID: RequestEnd] = [:]
    var done: [Step] = []
    var receipts: [StageReceipt] = []
    var found: [SignedManifest] = []
    var denied: [ManifestQuery] = []
    var stored: [SignedManifest] = []
    /// The peers that have replied to its requests for node states.
    var answered: [NodeID] = []
    var seeds: [NodeRecord] = []
    var unloaded: [Digest] = []
    var openCacheCount = 0
    /// How far its clock is ahead of the others'.
    fileprivate var clockLead = Interval.zero
    var computeCount = 0
    var computeTime = Interval.zero
    /// The step whose result it falsifies.
    var falseStepIndex: Int?
    var evidence: [Evidence] = []

    init(keys: NodeKeys, address: PeerAddress, node: consuming Node) {
        self.keys = keys
        self.node = node
        super.init(address: address)
    }

    /// By the clock of the network.
    override var nextDeadline: Instant {
        let deadline = node.nextDeadline
        return deadline == .never
            ? .never : .origin + max(.zero, deadline.since(.origin) - clockLead)
    }

    var id: NodeID { keys.id }
    func knows(_ other: Peer) -> Bool { node.knownStates.contains { $0.state.id == other.id } }
    func has(_ other: Peer) -> Bool { node.hasPeer(other.id) }
    func loaded(_ model: Digest) -> LayerRange? {
        node.ownState.holding(of: model).map(\.layers).flatMap { $0.isEmpty ? nil : $0 }
    }
}

/// Whole nodes five milliseconds apart, with a shell for each that answers at once.
final class NodeNetwork: VirtualNetwork<PeerAddress, Peer> {
    static let layerCount = 4
    var outbox = Outbox()
    /// Addresses from which and to which nothing comes through.
    var cut: Set<PeerAddress> = []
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
        let peer = Peer(
            keys: keys, address: address,
            node: Node(
                keys: keys, addresses: isSilentOnAddress ? [] : [address], settings: settings,
                entropy: Bytes32(random: &random), seed: random.next(), at: now))
        nodes.append(peer)
        if layers != nil {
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
        peer.isUp = false
        nodes.removeAll { $0 === peer }
    }

    /// Speaks to a node, answers what it asks of its shell, and sends what it wants sent.
    @discardableResult
    func with<Result>(_ peer: Peer, _ body: (inout Node, inout Outbox) -> Result) -> Result {
        let result = body(&peer.node, &outbox)
        while let effect = peer.node.nextEffect() { perform(effect, for: peer) }
        send(&outbox, from: peer)
        return result
    }

    override func receive(_ packet: Packet, at peer: Peer) {
        guard !cut.contains(packet.from), !cut.contains(packet.to) else { return }
        with(peer) {
            $0.receive(
                packet.bytes.span, from: packet.from, at: self.now + peer.clockLead, into: &$1)
        }
    }

    override func fire(_ peer: Peer) {
        with(peer) { $0.fire(at: self.now + peer.clockLead, into: &$1) }
    }

    /// A peer's clock jumps ahead of the others'.
    func moveClock(of peer: Peer, ahead time: Interval) { peer.clockLead = peer.clockLead + time }

    private func perform(_ effect: NodeEffect, for peer: Peer) {
        let now = now + peer.clockLead
        switch effect {
        case .load(let model, let layers):
            peer.node.layersLoaded(
                model: model, layers: layers, layerMicroseconds: 100, at: now, into: &outbox)
        case .unload(let model): peer.unloaded.append(model)
        case .stage(.openCache) where peer.ignoresOffers: break
        case .stage(.openCache(let offer)):
            peer.openCacheCount += 1
            let hasRoom = peer.opensCaches && peer.caches.count < peer.cacheCountMaximum
            let refusal: RefusalReason? = hasRoom ? nil : .memory
            if hasRoom { peer.caches.insert(offer.request) }
            peer.node.finish(
                .cacheOpened(offer.request, refusal: refusal, hasCachedRows: false), at: now,
                into: &outbox)
        case .stage(.closeCache(let id)): peer.caches.remove(id)
        case .stage(.compute(let offer, let step)):
            peer.computeCount += 1
            var output = NodeNetwork.run(offer.layers, step.rows)
            if offer.next.record == nil {
                output = Array(output.suffix(4 * offer.hiddenSize * step.resultCount))
            }
            if step.index == peer.falseStepIndex { output[0] ^= 1 }
            finish(.computed(step, output: output, microseconds: 10), at: peer)
        case .storeManifest(let manifest):
            peer.stored.append(manifest)
            peer.node.manifestStored(
                manifest.manifest.digest,
                pieces: Array(repeating: .absent, count: manifest.manifest.pieces.count), at: now,
                into: &outbox)
        case .event(.manifestFound(let manifest)): peer.found.append(manifest)
        case .event(.manifestMissing(let query)): peer.denied.append(query)
        case .event(.requestOpened(let request, let seats)): peer.opened[request] = seats
        case .event(.requestFailed(let request, let end)): peer.failed[request] = end
        case .event(.requestWaiting(let request, _)):
            peer.waiting[request] = peer.node.obstacle(to: request, at: now)
        case .event(.stepDone(let step)): peer.done.append(step)
        case .event(.receiptArrived(let account)): peer.receipts.append(account)
        case .event(.statesArrived(let sender, _)): peer.answered.append(sender)
        case .keepEvidence(let evidence): peer.evidence.append(evidence)
        case .event(.keepSeeds(let records)): peer.seeds = records
        case .event(.note(let note)): peer.notes.append(note)
        default: break
        }
    }

    private func finish(_ result: StageResult, at peer: Peer) {
        if peer.computeTime == .zero {
            peer.node.finish(result, at: now + peer.clockLead, into: &outbox)
        } else {
            schedule(after: peer.computeTime) { [unowned self] in
                _ = with(peer) { $0.finish(result, at: self.now + peer.clockLead, into: &$1) }
            }
        }
    }

    /// What layers make of rows here: each multiplies every byte and adds its own number.
    static func run(_ layers: LayerRange, _ rows: [UInt8]) -> [UInt8] {
        layers.range.reduce(rows) { rows, layer in rows.map { $0 &* 3 &+ UInt8(layer) } }
    }

    func open(_ peer: Peer, patience: Interval = .seconds(2), model: Digest? = nil) -> RequestID {
        with(peer) {
            $0.openRequest(
                model: model ?? self.digest, positionLimit: 16, patience: patience, at: self.now,
                into: &$1)
        }
    }
}
