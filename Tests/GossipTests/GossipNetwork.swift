import Gossip
import Identity
import Primitives
import TestNetwork
import Wire

/// The seed, loss rate and gossip settings of a simulated network.
struct NetSettings {
    var seed: UInt64 = 1
    var lossPerMillion = 0
    var gossip = GossipSettings()
}

/// A gossip core in a simulated network.
final class GossipNode: NetworkNode<NodeID> {
    var core: GossipCore
    let record: NodeRecord
    let keys: NodeKeys
    var events: [GossipEvent] = []
    /// The peers with which this node has a session.
    fileprivate var peers: Set<NodeID> = []

    init(core: consuming GossipCore, record: NodeRecord, keys: NodeKeys) {
        self.core = core
        (self.record, self.keys) = (record, keys)
        super.init(address: keys.id)
    }

    override var nextDeadline: Instant { core.nextDeadline }
}

/// A simulated network of gossip cores. Sessions open with the first message, and fail silently.
final class GossipNetwork: VirtualNetwork<NodeID, GossipNode> {
    private let settings: NetSettings

    init(_ settings: NetSettings = NetSettings()) {
        self.settings = settings
        super.init(seed: settings.seed, start: .origin)
        link = SimulatedLink(
            latency: .microseconds(200), jitter: .microseconds(1_800),
            lossPerMillion: settings.lossPerMillion)
    }

    @discardableResult
    func add(flags: RecordFlags = [], keySeed: UInt64? = nil, sequence: UInt64 = 1_000) -> Int {
        let index = nodes.count
        let identity = SeededIdentity(
            keySeed ?? settings.seed << 20 | UInt64(index), at: .numbered(index),
            sequence: sequence, flags: flags)
        let core = GossipCore(
            keys: identity.keys, record: identity.record, settings: settings.gossip,
            puzzleBitCount: 0, initialSequence: sequence, seed: random.next())
        nodes.append(GossipNode(core: core, record: identity.record, keys: identity.keys))
        return index
    }

    /// Calls into one core, then sends its outgoing messages.
    func on(_ index: Int, _ change: (inout GossipCore, Instant, inout MessageQueue) -> Void) {
        on(nodes[index], change)
    }

    private func on(
        _ node: GossipNode, _ change: (inout GossipCore, Instant, inout MessageQueue) -> Void
    ) {
        var outgoing = MessageQueue()
        change(&node.core, now, &outgoing)
        while let event = node.core.nextEvent() { node.events.append(event) }
        send(&outgoing, from: node)
    }

    override func receive(_ packet: Packet, at node: GossipNode) {
        on(node) { core, now, outgoing in
            core.receive(packet.bytes, from: packet.from, at: now, into: &outgoing)
        }
    }

    override func fire(_ node: GossipNode) {
        on(node) { core, now, outgoing in core.fire(at: now, into: &outgoing) }
    }

    override func send(_ bytes: [UInt8], from sender: NodeID, to recipient: NodeID) {
        guard let node = self.node(at: sender), let peer = self.node(at: recipient) else { return }
        if !node.peers.contains(recipient) {
            guard isReachable(peer, from: sender) else {
                return schedule(after: .seconds(1)) { [unowned self] in
                    perform(at: node) { [unowned self] in
                        on(node) { $0.peerUnreachable(recipient, at: $1, into: &$2) }
                    }
                }
            }
            establish(node, peer)
        }
        super.send(bytes, from: sender, to: recipient)
    }

    private func establish(_ one: GossipNode, _ other: GossipNode) {
        one.peers.insert(other.address)
        other.peers.insert(one.address)
        for (node, peer) in [(one, other), (other, one)] {
            on(node) { core, now, outgoing in
                core.peerEstablished(
                    peer.record, address: peer.record.addresses[0], at: now, into: &outgoing)
            }
        }
    }

    func join(_ index: Int, through contact: Int) {
        let record = nodes[contact].record
        on(index) { core, now, outgoing in core.join(through: record, at: now, into: &outgoing) }
    }

    func kill(_ index: Int) {
        nodes[index].isUp = false
        for node in nodes { node.peers.remove(id(index)) }
        nodes[index].peers = []
    }

    /// Delivers a message immediately, bypassing the network.
    func inject(_ bytes: [UInt8], from: NodeID, to index: Int) {
        on(index) { core, now, outgoing in
            core.receive(bytes, from: from, at: now, into: &outgoing)
        }
    }

    // MARK: inspection

    func id(_ index: Int) -> NodeID { nodes[index].address }
    func index(_ id: NodeID) -> Int { nodes.lastIndex { $0.address == id } ?? -1 }

    var living: [Int] { nodes.indices.filter { nodes[$0].isUp } }

    func knows(_ index: Int, _ other: Int) -> Bool { nodes[index].core.known[id(other)] != nil }

    /// Whether all of these members know each other.
    func isComplete(_ members: [Int]) -> Bool {
        members.allSatisfy { one in
            members.allSatisfy { one == $0 || knows(one, $0) }
        }
    }

    /// The number of these members that are reachable from the first through active views.
    func reachableCount(_ members: [Int]) -> Int {
        guard let first = members.first else { return 0 }
        var seen: Set<Int> = [first]
        var frontier = [first]
        while let here = frontier.popLast() {
            for peer in nodes[here].core.activePeers {
                let next = index(peer)
                if nodes[next].isUp, seen.insert(next).inserted { frontier.append(next) }
            }
        }
        return seen.count
    }
}
