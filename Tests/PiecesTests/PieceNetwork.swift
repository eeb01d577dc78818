import Identity
import Pieces
import Primitives
import TestNetwork
import Wire

/// A piece with its chunks, made from a seed.
struct Sample {
    let chunks: [[UInt8]]
    let digests: [Digest]
    let entry: PieceEntry

    init(chunkCount: Int, lastByteCount: Int = 1_000, seed: UInt64 = 1) {
        var chunks: [[UInt8]] = []
        for index in 0..<chunkCount {
            let count = index == chunkCount - 1 ? lastByteCount : Limits.chunkByteCount
            let byte = UInt8(truncatingIfNeeded: seed &+ UInt64(index))
            chunks.append(Array(repeating: byte, count: count))
        }
        self.chunks = chunks
        digests = chunks.map { Digest.of($0, for: .chunk) }
        let total = chunks.reduce(0) { $0 + $1.count }
        entry = PieceEntry(byteCount: UInt64(total), root: PieceEntry.root(of: digests))
    }

    func manifest(name: String, keys: NodeKeys) -> SignedManifest {
        let model = ModelManifest(
            name: name, license: "none", layerCount: 1, hiddenSize: 4, shape: [],
            pieces: [entry, entry])
        return SignedManifest(model, keys: keys)
    }
}

/// A piece core and its simulated disk.
final class PieceNode: NetworkNode<NodeID> {
    var core: PieceCore
    var disk: [Sample] = []
    var stored = OrderedTable<Int, [UInt8]>()
    var events: [PieceEvent] = []
    /// Modifies this node's outgoing messages.
    var tamper: (([UInt8]) -> [UInt8])?

    init(_ number: UInt64) {
        core = PieceCore(suite: .simulated, seed: number)
        super.init(address: NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0)))
    }

    var id: NodeID { address }

    override var nextDeadline: Instant { core.nextDeadline }
}

/// Piece cores that exchange messages without delay, each with a simulated shell and disk.
final class PieceNetwork: VirtualNetwork<NodeID, PieceNode> {
    /// A log of which node read which chunk.
    var order: [String] = []
    private var receivedCount = 0
    /// Whether sessions report that bulk data of their peers keeps arriving.
    var isTrickling = false

    init(_ count: Int) {
        super.init(seed: 1)
        link = SimulatedLink(latency: .zero)
        nodes = (1...count).map { PieceNode(UInt64($0)) }
    }

    func offer(_ sample: Sample, by index: Int) {
        nodes[index].disk.append(sample)
        nodes[index].core.offer(root: sample.entry.root, chunkCount: sample.entry.chunkCount)
    }

    func fetch(
        _ sample: Sample, by index: Int, from sources: [Int], known: Bool = false,
        present: [Int] = []
    ) {
        act(index) { core, now, outgoing in
            core.fetch(
                sample.entry, from: sources.map { self.nodes[$0].id },
                knownChunkDigests: known ? sample.digests : nil, presentChunks: present, at: now,
                into: &outgoing)
        }
    }

    func act(_ index: Int, _ body: (inout PieceCore, Instant, inout MessageQueue) -> Void) {
        act(nodes[index], body)
    }

    private func act(
        _ node: PieceNode, _ body: (inout PieceCore, Instant, inout MessageQueue) -> Void
    ) {
        var outgoing = MessageQueue()
        body(&node.core, now, &outgoing)
        var events: [PieceEvent] = []
        while let event = node.core.nextEvent() { events.append(event) }
        node.events += events
        send(&outgoing, from: node)
        for event in events { answer(event, node) }
    }

    override func receive(_ packet: Packet, at node: PieceNode) {
        receivedCount += 1
        act(node) { core, now, outgoing in
            core.receive(packet.bytes, from: packet.from, at: now, into: &outgoing)
        }
    }

    override func fire(_ node: PieceNode) {
        var path = PathStatus(heardAt: now, probeTimeout: .zero, roundTrip: .zero)
        if isTrickling { path.bulkReceivedAt = now }
        act(node) { core, now, outgoing in
            core.fire(at: now, paths: { _ in path }, into: &outgoing)
        }
    }

    override func send(_ bytes: [UInt8], from sender: NodeID, to recipient: NodeID) {
        let tamper = node(at: sender)?.tamper
        super.send(tamper?(bytes) ?? bytes, from: sender, to: recipient)
    }

    /// Delivers messages until none is left, or `limit` were delivered.
    func settle(limit: Int = .max) {
        receivedCount = 0
        run(for: .zero) { receivedCount >= limit }
    }

    /// The simulated shell, which reads from and writes to the node's disk.
    private func answer(_ event: PieceEvent, _ node: PieceNode) {
        switch event {
        case .readChunk(let token, let root, let chunk):
            order.append("\(nodes.firstIndex { $0 === node } ?? -1):\(chunk)")
            let bytes = node.disk.first { $0.entry.root == root }?.chunks[chunk]
            act(node) { core, now, outgoing in
                core.chunkRead(token, bytes: bytes, at: now, into: &outgoing)
            }
        case .readChunkList(let token, let root):
            let digests = node.disk.first { $0.entry.root == root }?.digests
            act(node) { core, now, outgoing in
                core.chunkListRead(token, digests: digests, at: now, into: &outgoing)
            }
        case .storeChunk(_, let chunk, let bytes): node.stored[chunk] = bytes
        default: break
        }
    }

    func isComplete(_ sample: Sample, at index: Int) -> Bool {
        nodes[index].events.contains {
            if case .pieceComplete(let root) = $0 { root == sample.entry.root } else { false }
        }
    }

    func failures(at index: Int) -> [FetchFailure] {
        nodes[index].events.compactMap {
            if case .fetchFailed(_, let failure) = $0 { failure } else { nil }
        }
    }
}
