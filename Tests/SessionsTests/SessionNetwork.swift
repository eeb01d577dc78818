import Identity
import Primitives
import Sessions
import TestNetwork

/// A session core and the events that it has emitted.
final class Node: NetworkNode<PeerAddress> {
    let keys: NodeKeys
    let record: NodeRecord
    var core: SessionCore
    var messages: [(from: NodeID, bytes: [UInt8])] = []
    var established: [NodeID] = []
    var closed: [(NodeID, CloseReason)] = []
    var undelivered: [NodeID] = []
    var unreachable: [NodeID] = []
    var introduced: [NodeRecord] = []
    var silent: [PeerAddress] = []
    /// The addresses at which the node reached itself, and at which another node has its key.
    var own: [PeerAddress] = []
    var twins: [PeerAddress] = []
    var observed: [PeerAddress] = []
    var changed: [NodeRecord] = []
    /// The peers that stalled, and those that sent unsolicited handshakes.
    var stalled: [NodeID] = []
    var strangers: [NodeID] = []

    init(identity: SeededIdentity, core: consuming SessionCore) {
        (keys, record) = (identity.keys, identity.record)
        self.core = core
        super.init(address: identity.address)
    }

    var id: NodeID { keys.id }

    override var nextDeadline: Instant { core.nextDeadline }

    func drainEvents() {
        while let event = core.nextEvent() {
            switch event {
            case .established(let record, _): established.append(record.id)
            case .recordChanged(let record): changed.append(record)
            case .message(let from, let bytes): messages.append((from, bytes))
            case .closed(let id, let reason): closed.append((id, reason))
            case .undelivered(let id): undelivered.append(id)
            case .unreachable(let id): unreachable.append(id)
            case .introduced(let record, _): introduced.append(record)
            case .silent(let address): silent.append(address)
            case .reachedSelf(let address): own.append(address)
            case .keyUsed(let address): twins.append(address)
            case .observed(let address, _): observed.append(address)
            case .stalled(let id): stalled.append(id)
            case .reachedByStranger(let id, _): strangers.append(id)
            case .unanswered, .cloned, .revoked: break
            }
        }
    }
}

/// Session cores that exchange datagrams.
final class SessionNetwork: VirtualNetwork<PeerAddress, Node> {
    let swarm = SwarmKey(name: "test")
    var outbox = Outbox()
    /// Whether sessions are kept through outages, as those of a running request are.
    var areSessionsNeeded = false

    init(seed: UInt64) { super.init(seed: seed) }

    func settings() -> SessionSettings {
        var settings = SessionSettings(swarm: swarm)
        settings.puzzleBitCount = 0
        return settings
    }

    @discardableResult
    func add(
        _ seed: UInt64, keys keySeed: UInt64? = nil, sequence: UInt64 = 1,
        settings: SessionSettings? = nil, entropy: UInt64 = 0, flags: RecordFlags = [.linkAware]
    ) -> Node {
        let identity = SeededIdentity(
            keySeed ?? seed, at: .numbered(Int(seed)), sequence: sequence, flags: flags,
            suite: .sodium)
        var chance = SeededRandom(seed: seed &* 1_000 &+ entropy)
        let node = Node(
            identity: identity,
            core: SessionCore(
                keys: identity.keys, record: identity.record,
                settings: settings ?? self.settings(), entropy: Bytes32(random: &chance), at: now))
        nodes.append(node)
        return node
    }

    /// Calls into a node's core, then sends its outgoing datagrams.
    func with<Result>(
        _ node: Node, _ body: (inout SessionCore, inout Outbox) -> Result
    ) -> Result {
        let result = body(&node.core, &outbox)
        send(&outbox, from: node)
        node.drainEvents()
        return result
    }

    override func receive(_ packet: Packet, at node: Node) {
        with(node) { $0.receive(packet.bytes.span, from: packet.from, at: now, into: &$1) }
    }

    override func fire(_ node: Node) {
        with(node) { $0.fire(at: now, into: &$1) { _ in areSessionsNeeded } }
    }

    func connect(_ node: Node, to other: Node) {
        with(node) { $0.connect(to: other.record, address: nil, at: now, into: &$1) }
    }

    @discardableResult
    func send(
        _ bytes: [UInt8], from node: Node, to other: Node, _ priority: Priority = .control
    ) -> SendVerdict {
        with(node) { $0.send(bytes, to: other.id, priority: priority, at: now, into: &$1) }
    }

    /// Two nodes with a session between them.
    func pair() -> (Node, Node) {
        let (a, b) = (add(1), add(2))
        connect(a, to: b)
        run(for: .seconds(2)) { a.core.isEstablished(b.id) && b.core.isEstablished(a.id) }
        return (a, b)
    }

    func noise(_ count: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(count + 8)
        while bytes.count < count {
            let word = random.next()
            for shift in stride(from: 0, to: 64, by: 8) {
                bytes.append(UInt8(truncatingIfNeeded: word >> UInt64(shift)))
            }
        }
        return Array(bytes.prefix(count))
    }
}
