public import Primitives

/// What a `VirtualNetwork` has to know of a node. A test's node inherits it, and adds its core and
/// what the test wants to remember.
open class NetworkNode<Address: Hashable> {
    /// Where the others reach it: a `PeerAddress` for datagrams, a `NodeID` for whole messages.
    public var address: Address
    /// A node that is down receives nothing, and its timers rest.
    public var isUp = true
    /// Nodes on different sides of a partition can't reach each other.
    public var side = 0
    /// Its access link; without one, nothing limits its rate.
    public var uplink: SimulatedBottleneck?
    public var downlink: SimulatedBottleneck?
    /// When its timer is scheduled.
    fileprivate var timer = Instant.never
    /// What waits for it while it is paused.
    fileprivate var backlog: [() -> Void]?
    fileprivate var backlogLimit = 0

    public init(address: Address) { self.address = address }

    /// When the node's core wants to be fired.
    open var nextDeadline: Instant { .never }

    public var isPaused: Bool { backlog != nil }
}

/// Nodes that exchange datagrams or messages in virtual time, over links that delay and lose them.
/// One seed gives one run.
///
/// A test's network inherits it, and says how a node receives and how its timers fire; both end
/// with `send`, which takes what the core wants sent.
open class VirtualNetwork<Address: Hashable, Node: NetworkNode<Address>>: EventSimulation {
    /// A datagram or a message on its way.
    public struct Packet {
        public var bytes: [UInt8]
        public var from: Address
        public var to: Address
        public let sentAt: Instant
    }

    public var nodes: [Node] = []
    /// Every link is like this one.
    public var link = SimulatedLink(latency: .milliseconds(5))
    /// Sees each packet as it is sent, and may change it; false drops it.
    public var filter: (inout Packet) -> Bool = { _ in true }
    /// Of packets that the filter let pass.
    public var sentCount = 0
    public var sentByteCount = 0

    /// Hands a packet to the core of a node.
    open func receive(_ packet: Packet, at node: Node) {}

    /// Lets the core of a node look at its timers.
    open func fire(_ node: Node) {}

    /// The node at an address: the newest, where several had it.
    public func node(at address: Address) -> Node? { nodes.last { $0.address == address } }

    /// Sends a packet. Its sender need not be a node.
    open func send(_ bytes: [UInt8], from: Address, to: Address) {
        var packet = Packet(bytes: bytes, from: from, to: to, sentAt: now)
        guard filter(&packet) else { return }
        sentCount += 1
        sentByteCount += packet.bytes.count
        guard let sentAt = pass(packet, over: \.uplink, of: from) else { return }
        for _ in 0..<link.copyCount(of: &packet.bytes, random: &random) {
            schedule(at: sentAt + link.delay(random: &random)) { [unowned self, packet] in
                guard let arrivesAt = pass(packet, over: \.downlink, of: packet.to) else { return }
                guard arrivesAt > now else { return deliver(packet) }
                schedule(at: arrivesAt) { [unowned self] in deliver(packet) }
            }
        }
    }

    /// When a packet has crossed one direction of a node's access link; nil if it is dropped.
    private func pass(
        _ packet: Packet, over path: ReferenceWritableKeyPath<Node, SimulatedBottleneck?>,
        of address: Address
    ) -> Instant? {
        guard let node = node(at: address), node[keyPath: path] != nil else { return now }
        return node[keyPath: path]?.pass(packet.bytes.count, at: now, random: &random)
    }

    private func deliver(_ packet: Packet) {
        guard let node = node(at: packet.to), isReachable(node, from: packet.from) else { return }
        perform(at: node) { [unowned self] in receive(packet, at: node) }
    }

    public func isReachable(_ node: Node, from address: Address) -> Bool {
        node.isUp && node.side == self.node(at: address)?.side ?? node.side
    }

    /// Does something at a node now, or once it is no longer paused.
    public func perform(at node: Node, _ action: @escaping () -> Void) {
        guard node.isUp else { return }
        guard node.isPaused else { return action() }
        if node.backlog?.count ?? 0 < node.backlogLimit { node.backlog?.append(action) }
    }

    // MARK: pauses

    /// The node stands still, and its socket keeps what fits.
    public func pause(_ node: Node, backlogLimit: Int = .max) {
        node.backlog = node.backlog ?? []
        node.backlogLimit = backlogLimit
    }

    public func resume(_ node: Node) {
        let actions = node.backlog ?? []
        node.backlog = nil
        for action in actions { action() }
        scheduleTimer(of: node)
    }

    // MARK: timers

    /// Tests may have spoken to cores directly since the last run.
    public override func prepare() { for node in nodes { scheduleTimer(of: node) } }

    /// Schedules the next deadline of a node, after whatever may have changed it.
    public func scheduleTimer(of node: Node) {
        let deadline = node.nextDeadline
        guard node.isUp, !node.isPaused, deadline != .never else { return }
        let instant = max(deadline, now)
        // An earlier timer looks at the deadline again.
        guard instant < node.timer else { return }
        node.timer = instant
        schedule(at: instant) { [unowned self] in
            // An earlier timer has taken the place of this one.
            guard node.timer == instant else { return }
            node.timer = .never
            if node.isUp, !node.isPaused, node.nextDeadline <= now { fire(node) }
            scheduleTimer(of: node)
        }
    }
}

extension VirtualNetwork where Address == NodeID {
    /// Sends the messages of a core.
    public func send(_ outgoing: inout MessageQueue, from node: Node) {
        while let message = outgoing.next() {
            send(message.bytes, from: node.address, to: message.recipient)
        }
        scheduleTimer(of: node)
    }
}

extension VirtualNetwork where Address == PeerAddress {
    /// Sends the datagrams of a core.
    public func send(_ outbox: inout Outbox, from node: Node) {
        outbox.drain { bytes, target in
            send(bytes.indices.map { bytes[$0] }, from: node.address, to: target)
        }
        scheduleTimer(of: node)
    }
}
