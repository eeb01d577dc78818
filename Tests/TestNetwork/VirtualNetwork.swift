public import Primitives

/// The base class for nodes in a `VirtualNetwork`. A test subclasses it to add the protocol core
/// and any state that the test records.
open class NetworkNode<Address: Hashable> {
    /// The node's address: a `PeerAddress` for datagrams, or a `NodeID` for whole messages.
    public var address: Address { didSet { didMove() } }
    /// A node that is down receives nothing, and its timers do not fire.
    public var isUp = true
    /// Nodes on different sides of a partition can't reach each other.
    public var side = 0
    /// The two directions of the node's access link. Nil means unlimited bandwidth.
    public var uplink: SimulatedBottleneck?
    public var downlink: SimulatedBottleneck?
    /// The time at which the node's timer is scheduled to fire.
    fileprivate var timer = Instant.never
    /// The actions queued while the node is paused.
    fileprivate var backlog: [() -> Void]?
    fileprivate var backlogLimit = 0
    fileprivate var didMove: () -> Void = {}

    public init(address: Address) { self.address = address }

    /// The next timer deadline of the node's core.
    open var nextDeadline: Instant { .never }

    public var isPaused: Bool { backlog != nil }
}

/// A simulated network whose nodes exchange datagrams or messages in virtual time, over links with
/// delay and loss. A run is deterministic for a given seed.
///
/// A test subclasses it and overrides `receive` and `fire`. Both must end by calling `send`, which
/// drains the core's output.
open class VirtualNetwork<Address: Hashable, Node: NetworkNode<Address>>: EventSimulation {
    /// A datagram or message in flight.
    public struct Packet {
        public var bytes: [UInt8]
        public var from: Address
        public var to: Address
        public let sentAt: Instant
    }

    public var nodes: [Node] = [] { didSet { nodesByAddress = nil } }
    /// An index of `nodes`, which is rebuilt after a node was added, removed or moved.
    private var nodesByAddress: [Address: Node]?
    /// The characteristics shared by all links.
    public var link = SimulatedLink(latency: .milliseconds(5))
    /// Inspects each packet as it is sent, and may modify it. Returning false drops the packet.
    public var filter: (inout Packet) -> Bool = { _ in true }
    /// The number of packets that passed the filter.
    public var sentCount = 0
    public var sentByteCount = 0

    /// Delivers a packet to a node's core.
    open func receive(_ packet: Packet, at node: Node) {}

    /// Fires the due timers of a node's core.
    open func fire(_ node: Node) {}

    /// Returns the node at `address`, or the most recently added one if several share it.
    public func node(at address: Address) -> Node? {
        if nodesByAddress == nil {
            nodesByAddress = Dictionary(nodes.map { ($0.address, $0) }) { _, later in later }
            for node in nodes { node.didMove = { [weak self] in self?.nodesByAddress = nil } }
        }
        return nodesByAddress?[address]
    }

    /// Sends a packet. Its sender need not be a node.
    open func send(_ bytes: [UInt8], from: Address, to: Address) {
        var packet = Packet(bytes: bytes, from: from, to: to, sentAt: now)
        guard filter(&packet) else { return }
        sentCount += 1
        sentByteCount += packet.bytes.count
        guard let sentAt = pass(packet, at: from, isOutbound: true) else { return }
        for _ in 0..<link.copyCount(of: &packet.bytes, random: &random) {
            schedule(at: sentAt + link.delay(random: &random)) { [unowned self, packet] in
                guard let arrivesAt = pass(packet, at: packet.to, isOutbound: false) else { return }
                guard arrivesAt > now else { return deliver(packet) }
                schedule(at: arrivesAt) { [unowned self] in deliver(packet) }
            }
        }
    }

    /// Returns the time at which a packet clears one direction of a node's access link, or nil if
    /// the packet is dropped.
    private func pass(_ packet: Packet, at address: Address, isOutbound: Bool) -> Instant? {
        guard let node = node(at: address), var line = isOutbound ? node.uplink : node.downlink
        else { return now }
        defer { if isOutbound { node.uplink = line } else { node.downlink = line } }
        return line.pass(packet.bytes.count, at: now, random: &random)
    }

    private func deliver(_ packet: Packet) {
        guard let node = node(at: packet.to), isReachable(node, from: packet.from) else { return }
        perform(at: node) { [unowned self] in receive(packet, at: node) }
    }

    public func isReachable(_ node: Node, from address: Address) -> Bool {
        node.isUp && node.side == self.node(at: address)?.side ?? node.side
    }

    /// Runs `action` on a node immediately, or queues it while the node is paused.
    public func perform(at node: Node, _ action: @escaping () -> Void) {
        guard node.isUp else { return }
        guard node.isPaused else { return action() }
        if node.backlog?.count ?? 0 < node.backlogLimit { node.backlog?.append(action) }
    }

    // MARK: pauses

    /// Suspends a node. As in a socket buffer, up to `backlogLimit` packets or actions are queued.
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

    /// Reschedules all timers, because a test may have called the cores directly since the last
    /// run.
    public override func prepare() { for node in nodes { scheduleTimer(of: node) } }

    /// Schedules a node's next deadline. Call it after anything that may have changed the deadline.
    public func scheduleTimer(of node: Node) {
        let deadline = node.nextDeadline
        guard node.isUp, !node.isPaused, deadline != .never else { return }
        let instant = max(deadline, now)
        // If an earlier timer is pending, it rechecks the deadline when it fires.
        guard instant < node.timer else { return }
        node.timer = instant
        schedule(at: instant) { [unowned self] in
            // Skip this timer if an earlier one has superseded it.
            guard node.timer == instant else { return }
            node.timer = .never
            if node.isUp, !node.isPaused, node.nextDeadline <= now { fire(node) }
            scheduleTimer(of: node)
        }
    }
}

extension VirtualNetwork where Address == NodeID {
    /// Sends a core's queued messages.
    public func send(_ outgoing: inout MessageQueue, from node: Node) {
        while let message = outgoing.next() {
            send(message.bytes, from: node.address, to: message.recipient)
        }
        scheduleTimer(of: node)
    }
}

extension VirtualNetwork where Address == PeerAddress {
    /// Sends a core's queued datagrams.
    public func send(_ outbox: inout Outbox, from node: Node) {
        outbox.drain { bytes, target in
            send(bytes.indices.map { bytes[$0] }, from: node.address, to: target)
        }
        scheduleTimer(of: node)
    }
}
