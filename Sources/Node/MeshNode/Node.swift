internal import Accounting
internal import Circle
internal import Gossip
internal import Groups
public import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
public import Policies
public import Primitives
internal import Reachability
internal import Rendezvous
internal import Sessions
internal import Tasks
public import Trust
public import Wire

/// A complete sans-I/O node: everything except sockets, the clock, the disk and inference. It is
/// the only place where the protocol cores meet. The driver is an epoll loop in production and
/// virtual time in the simulator.
///
/// `CoreWiring` lists the cores with their messages, timers and events. Inputs end in `settle`,
/// which turns messages into datagrams and passes each core's events to the others until all are
/// quiet. Work for the driver is queued in `effects`. The types in this module's directories, such
/// as `Hosting` and `Verifier`, own the state and the rules that belong to no one protocol.
public struct Node: ~Copyable, Core {
    public let keys: NodeKeys
    public internal(set) var record: NodeRecord
    @Indirect public private(set) var settings: NodeSettings
    var sessions: SessionCore
    var kademlia: KademliaCore
    var gossip: GossipCore
    var hosting: Hosting
    var pieceCore: PieceCore
    var pipelines: PipelineCore
    var blockFetcher = BlockFetcher()
    var tasks: TaskCore
    var workerSearch = WorkerSearch()
    var backlogRunner = BacklogRunner()
    var accounting: NodeAccounts
    var circle: CircleCore
    var groups: GroupCore
    var membership = MembershipCore()
    var memberLists: MemberListCore
    var policies: PolicyCore
    var duties: FleetDuties
    /// Nil outside a curated swarm, and until its catalog has arrived.
    public internal(set) var curatedCatalog: CuratedCatalog?
    var hub: HubTurns
    package internal(set) var topicLoad = TopicLoad()
    /// Nil unless this is a client that asks its fleet for status reports.
    var statusPoll: StatusPoll?
    /// The nodes that an observer follows with `watch`.
    public internal(set) var watched = OrderedTable<NodeID, WatchedNode>()
    var stock = Stocktaking()
    @Indirect var upkeep = Upkeep()
    var ownerView = OwnerLayersView()
    var capacities = CapacityRounds()
    var deposits = PieceDeposits() {
        didSet { hosting.catalog.depositedByteCount = deposits.byteCount }
    }
    var outgoing = MessageQueue()
    var effects = Ring<NodeEffect>(capacity: Limits.nodeEffectCount)
    var directory: PeerDirectory
    var reachability: ReachabilityCore
    var rendezvous: RendezvousCore
    var uplink = UplinkMonitor()
    var rateLimiter = PeerRateLimiter()
    private var peerNotes = TokenBucket(
        burst: Limits.peerNotes.burst, each: Limits.peerNotes.interval, at: .origin)
    var router: RequestRouter
    var verifier: Verifier
    /// The exchange of convictions among a fleet's gateways and administrators.
    public internal(set) var verdicts = VerdictExchange()
    var gatewaySearch: LookupID?
    var neighborsChanged = false
    var stateChanged = true
    var isLeaving = false
    /// Whether the node ignores all other computers.
    public internal(set) var isSecluded = false
    /// The latest verdict of the idle sensors, or `.leaving` once a shutdown has begun.
    var sensedPresence = Presence.idle {
        didSet { hosting.isLending = presence == .idle }
    }
    var isLineSpared = false
    var random: SeededRandom
    var deadlines: NodeDeadlines
    public internal(set) var counters = NodeCounters()

    /// Creates a sans-I/O node that has no peers or models yet.
    ///
    /// - Parameters:
    ///   - addresses: The node's own known addresses, most likely reachable first.
    ///   - entropy: 32 secret random bytes, from which ephemeral keys are derived.
    ///   - seed: The seed for all randomness that need not be secret.
    public init(
        keys: NodeKeys, addresses: [PeerAddress], settings: NodeSettings, entropy: Bytes32,
        seed: UInt64, at now: Instant
    ) {
        var random = SeededRandom(seed: seed)
        let reachability = ReachabilityCore(
            local: addresses, advertised: settings.advertisedAddresses)
        let record = settings.firstRecord(keys, addresses: reachability.addresses)
        self.reachability = reachability
        self.keys = keys
        self.record = record
        self.settings = settings
        sessions = SessionCore(
            keys: keys, record: record, settings: settings.sessions, entropy: entropy, at: now)
        kademlia = settings.kademliaCore(record, seed: random.next())
        gossip = settings.gossipCore(keys, record, seed: random.next())
        hosting = Hosting(
            own: keys.id, domain: FailureDomain(of: record), settings: settings,
            seed: random.next(), at: now)
        pieceCore = PieceCore(suite: settings.suite, seed: random.next())
        pipelines = settings.pipelineCore(keys, record)
        tasks = TaskCore(
            keys: keys, slotCount: settings.taskSlotCount, seed: settings.firstSequence)
        let isClient = settings.flags.contains(.transient)
        circle = CircleCore(own: keys.id, isClient: isClient, settings: settings.circle)
        memberLists = MemberListCore(isClient: isClient)
        rendezvous = RendezvousCore(entropy: entropy, at: now)
        groups = GroupCore(entropy: entropy)
        policies = PolicyCore(fleet: settings.policySigner, suite: settings.suite)
        hub = HubTurns(settings)
        duties = FleetDuties(own: keys.id, settings: settings)
        directory = PeerDirectory(random: random.split(), isClient: isClient)
        self.random = random.split()
        accounting = NodeAccounts(
            journal: Journal(
                keys: keys, member: settings.sessions.door?.member, swarm: settings.swarm),
            settings: settings.accounting, seed: random.next())
        verifier = Verifier(own: keys.id, settings: settings.trust, entropy: entropy)
        router = RequestRouter(
            runsOwnLayers: settings.runsOwnLayers, outagePatience: settings.outagePatience)
        deadlines = NodeDeadlines(start: now)
    }

    public var id: NodeID { keys.id }
    public var findings: NetworkFindings { directory.findings }
    public var isTransient: Bool { settings.flags.contains(.transient) }

    /// Whether the node's computer is idle, and if not, why. The node serves others only while it
    /// is idle. A node that keeps serving its circle counts as idle.
    public var presence: Presence {
        settings.circle.servesDuring.contains(sensedPresence) ? .idle : sensedPresence
    }

    /// The presence that the node gossips. Its circle knows whether it is served regardless.
    var announcedPresence: Presence { isLeaving ? .leaving : sensedPresence }

    public mutating func nextEffect() -> NodeEffect? { effects.popFirst() }

    public mutating func receive(
        _ bytes: Span<UInt8>, from address: PeerAddress, at now: Instant, into outbox: inout Outbox
    ) {
        excuseSleep(at: now)
        if isSecluded, !reachability.isOnThisHost(address) { return }
        if rendezvous.receive(bytes, from: address, at: now, into: &outbox) { return }
        sessions.receive(bytes, from: address, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    public mutating func fire(at now: Instant, into outbox: inout Outbox) {
        excuseSleep(at: now)
        @inline(__always) func fireIfDue(_ core: CoreWiring) {
            guard let timers = core.timers, timers.nextDeadline(self) <= now else { return }
            timers.fire(&self, now, &outbox)
        }
        CoreWiring.forEach(fireIfDue)
        settle(at: now, into: &outbox)
    }

    public var nextDeadline: Instant {
        var earliest = Instant.never
        @inline(__always) func consider(_ core: CoreWiring) {
            earliest = min(earliest, core.timers?.nextDeadline(self) ?? .never)
        }
        CoreWiring.forEach(consider)
        return earliest
    }

    /// Passes messages and events between a node's protocol cores until none has any left.
    mutating func settle(at now: Instant, into outbox: inout Outbox) {
        pieceCore.isYielding =
            stageCount > 0 || pipelines.client.requestCount > 0
        var isQuiet = false
        while !isQuiet {
            isQuiet = true
            // One packet can carry a hundred messages, so each is fully processed before the next.
            while settleOne(at: now, into: &outbox) { isQuiet = false }
            if neighborsChanged {
                neighborsChanged = false
                neighborhoodChanged(at: now)
                isQuiet = false
            }
            if stateChanged {
                stateChanged = false
                publishState(at: now)
                isQuiet = false
            }
        }
    }

    /// Processes one session event and its consequences. Returns false if there was no work.
    private mutating func settleOne(at now: Instant, into outbox: inout Outbox) -> Bool {
        var hadWork = false
        if let event = sessions.nextEvent() {
            handle(event, at: now, into: &outbox)
            hadWork = true
        }
        // Events go first, because they may update the address of a message's recipient.
        @inline(__always) func handleEvents(of core: CoreWiring) {
            guard let events = core.events else { return }
            while events.handle(&self, now, &outbox) {
                hadWork = true
                guard events.repeats else { break }
            }
        }
        CoreWiring.forEach(handleEvents)
        while let message = outgoing.next() {
            deliver(message, at: now, into: &outbox)
            hadWork = true
        }
        return hadWork
    }

    /// Whether a node's effect queue is so full that the driver must drain it before the next
    /// input. While this is false, the queue has room for everything that one datagram can cause.
    public var isCrowded: Bool { effects.count > effects.capacity / 2 }

    mutating func emit(_ effect: NodeEffect) {
        let added = effects.append(effect)
        precondition(added, "the driver must drain effects before an input to a crowded node")
    }

    mutating func emit(event: NodeEvent) { emit(.event(event)) }

    /// Queues a log entry, or drops it if the effect queue is crowded. Peers can trigger any number
    /// of entries, which must not displace essential effects.
    mutating func note(_ note: NodeLogEntry) {
        if !isCrowded { emit(event: .note(note)) }
    }

    /// Queues a log entry triggered by a peer. These are rate-limited so that peers can't fill the
    /// disk.
    mutating func note(ofPeer news: NodeLogEntry, at now: Instant) {
        if peerNotes.take(at: now) { note(news) } else { counters.notesLeftOut += 1 }
    }
}
