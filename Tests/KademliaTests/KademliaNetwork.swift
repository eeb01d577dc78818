import Identity
import Kademlia
import Primitives
import TestNetwork
import Wire

/// A Kademlia core in a simulated network.
final class KademliaNode: NetworkNode<NodeID> {
    var core: KademliaCore
    let record: NodeRecord
    let keys: NodeKeys
    var events: [KademliaEvent] = []
    /// The peers with which this node has a session.
    fileprivate var peers: Set<NodeID> = []
    /// The messages queued for peers to which this node is connecting.
    fileprivate var waiting: [NodeID: [[UInt8]]] = [:]

    init(core: consuming KademliaCore, record: NodeRecord, keys: NodeKeys) {
        self.core = core
        (self.record, self.keys) = (record, keys)
        super.init(address: keys.id)
    }

    override var nextDeadline: Instant { core.nextDeadline }
}

/// A simulated network of up to a few hundred Kademlia cores. Sessions open on demand.
final class KademliaNetwork: VirtualNetwork<NodeID, KademliaNode> {
    /// A trace of everything that was sent.
    private var trace: [UInt8] = []
    var digest: Digest { Digest.of(trace, for: .simulated) }

    init(count: Int, seed: UInt64, settings: KademliaSettings = KademliaSettings()) {
        super.init(seed: seed)
        link = SimulatedLink(latency: .milliseconds(5), jitter: .milliseconds(35))
        for index in 0..<count {
            add(
                .seeded(seed &* 1_000_003 &+ UInt64(index), suite: .simulated), settings: settings)
        }
    }

    /// Adds a node that knows no peers.
    func add(_ keys: NodeKeys, settings: KademliaSettings = KademliaSettings()) {
        nodes.append(make(keys, settings: settings, at: .numbered(nodes.count)))
    }

    private func make(
        _ keys: NodeKeys, settings: KademliaSettings = KademliaSettings(), sequence: UInt64 = 1,
        at address: PeerAddress
    ) -> KademliaNode {
        let record = NodeRecord(keys: keys, sequence: sequence, addresses: [address])
        let core = KademliaCore(
            own: record, suite: keys.suite, puzzleBitCount: 0, settings: settings,
            seed: random.next())
        return KademliaNode(core: core, record: record, keys: keys)
    }

    /// Calls into one core, then sends its outgoing messages.
    @discardableResult
    func act<Result>(
        _ index: Int, _ body: (inout KademliaCore, Instant, inout MessageQueue) -> Result
    ) -> Result { act(nodes[index], body) }

    @discardableResult
    private func act<Result>(
        _ node: KademliaNode, _ body: (inout KademliaCore, Instant, inout MessageQueue) -> Result
    ) -> Result {
        var outgoing = MessageQueue()
        let result = body(&node.core, now, &outgoing)
        while let event = node.core.nextEvent() { node.events.append(event) }
        send(&outgoing, from: node)
        return result
    }

    override func receive(_ packet: Packet, at node: KademliaNode) {
        act(node) { core, now, outgoing in
            core.receive(packet.bytes, from: packet.from, at: now, into: &outgoing)
        }
    }

    override func fire(_ node: KademliaNode) {
        act(node) { core, now, outgoing in core.fire(at: now, into: &outgoing) }
    }

    // MARK: sessions

    override func send(_ bytes: [UInt8], from sender: NodeID, to recipient: NodeID) {
        guard let node = self.node(at: sender) else { return }
        guard !node.peers.contains(recipient) else {
            trace += recipient.bytes.prefix(4) + bytes.prefix(8)
            return super.send(bytes, from: sender, to: recipient)
        }
        node.waiting[recipient, default: []].append(bytes)
        if node.waiting[recipient]?.count == 1 { connect(node, to: recipient) }
    }

    private func connect(_ node: KademliaNode, to id: NodeID) {
        // A node that is dead or has moved to another address does not answer.
        let address = node.core.record(of: id)?.addresses.first
        let peer = self.node(at: id).flatMap { peer in
            peer.isUp && peer.record.addresses.first == address ? peer : nil
        }
        let time = peer == nil ? .seconds(4) : link.delay(random: &random) * 2
        schedule(after: time) { [unowned self] in
            guard node.isUp else { return }
            let messages = node.waiting.removeValue(forKey: id) ?? []
            guard let peer, peer.isUp else {
                return act(node) { $0.peerUnreachable(id, at: $1, into: &$2) }
            }
            establish(node, peer)
            for message in messages { send(message, from: node.address, to: id) }
        }
    }

    func establish(_ one: Int, _ other: Int) { establish(nodes[one], nodes[other]) }

    private func establish(_ one: KademliaNode, _ other: KademliaNode) {
        for (node, peer) in [(one, other), (other, one)] {
            node.peers.insert(peer.address)
            act(node) { core, now, outgoing in
                core.peerEstablished(
                    peer.record, address: peer.record.addresses[0], roundTrip: .milliseconds(40),
                    at: now, into: &outgoing)
            }
        }
    }

    /// Connects every node to node 0, as in a swarm that starts together.
    func bootstrap(settling: Interval) {
        for index in nodes.indices.dropFirst() { establish(index, 0) }
        run(for: settling)
    }

    func kill(_ index: Int) {
        nodes[index].isUp = false
        for node in nodes where node.peers.remove(id(index)) != nil {
            act(node) { $0.peerClosed(id(index), at: $1, into: &$2) }
        }
    }

    /// Restarts a node at another address, with an empty routing table.
    func restart(_ index: Int, sequence: UInt64, at address: PeerAddress) {
        kill(index)
        nodes[index] = make(nodes[index].keys, sequence: sequence, at: address)
    }

    func id(_ index: Int) -> NodeID { nodes[index].address }

    func takeEvents(_ index: Int) -> [KademliaEvent] {
        defer { nodes[index].events = [] }
        return nodes[index].events
    }
}
