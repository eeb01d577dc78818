import Identity
import MeshNode
import Pipelines
import Primitives
import Sessions
import TestNetwork
import Wire

/// A few whole nodes a millisecond apart, without loss, whose stores can supply some models.
final class DiskNetwork: TestedNetwork {
    private let models: [PieceModel]
    /// Varies the IDs and random choices of the nodes that are added from now on.
    var seed: UInt64 = 0
    /// Whether the computers' addresses are public, as in some offices.
    var isPublic = false

    private func address(of host: Int) -> PeerAddress {
        isPublic ? PeerAddress(198, 18, 0, UInt8(host + 1), port: 4_000) : .numbered(host)
    }

    init(_ models: [PieceModel]) {
        self.models = models
        super.init(seed: 1)
        link = SimulatedLink(latency: .milliseconds(1))
        layerTime = nil
    }

    @discardableResult
    func add(on host: Int? = nil, _ change: (inout NodeSettings) -> Void = { _ in }) -> Int {
        let index = nodes.count
        var address = address(of: host ?? index)
        if host != nil { address.port += UInt16(index) }
        var settings = NodeSettings(swarm: SwarmKey(name: "network"), firstSequence: 1)
        settings.suite = .simulated
        settings.puzzleBitCount = 0
        settings.sessions.puzzleBitCount = 0
        settings.memoryByteCount = 1 << 30
        change(&settings)
        let keys = NodeKeys.seeded(seed + UInt64(index) + 1, suite: .simulated)
        let node = Node(
            keys: keys, addresses: [address], settings: settings,
            entropy: Bytes32(first: UInt64(index), second: 0, third: 0, fourth: 0),
            seed: seed + UInt64(index), at: now)
        nodes.append(Peer(node, at: address, store: MemoryStore(models)))
        if index > 0 {
            act(index) { node, now, outbox in
                node.meet([self.address(of: 0)], at: now, into: &outbox)
            }
        }
        return index
    }

    /// Puts a model on a node's disk, all of it.
    func give(_ model: PieceModel, to index: Int, isServed: Bool = true, isKept: Bool = true) {
        nodes[index].disk.formUnion(model.pieces.map(\.root))
        let pieces = Array(repeating: PieceStatus.complete, count: model.pieces.count)
        act(index) { node, now, outbox in
            node.addModel(
                model.signed, pieces: pieces, isServed: isServed, isKept: isKept, at: now,
                into: &outbox)
        }
    }

    func act(_ index: Int, _ body: (inout Node, Instant, inout Outbox) -> Void) {
        act(nodes[index], body)
    }

    /// A request's chain is its latest one here.
    override func observe(_ effect: NodeEffect, on peer: Peer) {
        super.observe(effect, on: peer)
        if case .event(.requestRepaired(let id, let chain)) = effect { peer.opened[id] = chain }
    }
}
