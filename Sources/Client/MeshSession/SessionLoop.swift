import Circle
import Identity
import Mailboxes
public import MeshNode
public import Platform
public import Primitives
public import Runtime
import Trust
import Wire

/// The event loop of a `SessionThread`. It drives the client's node, keeps looking for peers, and
/// passes tasks between their pools and the node.
public struct SessionLoop: ~Copyable {
    /// A closure that another thread posts to run on a session's event loop.
    typealias Message = @Sendable (inout SessionLoop) -> Void

    /// How often a client without peers searches for them. It backs off to ten times this interval.
    private static let peerSearchInterval = Interval.seconds(1)

    public var loop: NodeLoop
    public let link: SessionLink
    /// The worker thread for whatever would block the event loop, such as reading the store.
    public let reader: WorkerThread
    public private(set) var isLeaving = false
    private var jobs = OpenJobs()
    private var readers: ReaderNotices
    /// When the client next searches for bootstrap peers if it has none. Never, with `--alone`.
    private var nextPeerSearch: Instant
    private var peerSearchCount = 0
    private var keptPeers: [PeerAddress] = []
    private var hasJoined = false
    private var waitsForWorkers = true
    private var wasSignalled = false

    private var settings: ClientSettings { link.settings }

    /// Binds the node's UDP socket and starts its threads. Throws if the system can't provide them.
    public init(_ settings: ClientSettings) throws(SystemError) {
        var loop = try NodeLoop(keys: settings.keys, settings: settings.loop, store: settings.store)
        if settings.onSignal != nil { try loop.watchSignals() }
        reader = try WorkerThread(name: "bored-reader")
        link = SessionLink(
            settings: settings,
            messages: Mailbox(capacity: Limits.sessionMessageCount, doorbell: loop.doorbell))
        link.board.update(loop.node.convictions)
        readers = ReaderNotices(settings)
        let delay = settings.peers.isEmpty ? .zero : Self.peerSearchInterval
        nextPeerSearch = settings.isAlone ? .never : SystemClock.now() + delay
        self.loop = loop
    }

    /// Sleeps until there is input, a timer is due or `limit` passes, and returns the node's
    /// events.
    public mutating func turn(until limit: Instant) throws(SystemError) -> [NodeEvent] {
        if !exchange(&hasJoined, with: true) {
            meet(settings.peers, circleKey: nil, isClosed: settings.isClosed())
        }
        for (nodes, subject) in jobs.advance(&loop) { announce(nodes, asReadersOf: subject) }
        searchForPeers()
        settings.tendHub?(&loop)
        defer {
            link.board.update(loop.node.convictions)
            if loop.takeSignal() {
                wasSignalled = true
                settings.onSignal?()
            }
            for message in link.messages.takeAll() { message(&self) }
        }
        return try loop.turn(until: min(limit, nextPeerSearch))
    }

    /// Tells the user about those of some other computers that see their data for the first time.
    ///
    /// - Parameter subject: What the nodes get to see, such as `prompt`.
    public mutating func announce(_ nodes: [NodeID], asReadersOf subject: String) {
        let trusted = settings.loop.node.trust.trusted
        let new = nodes.filter { !trusted.contains($0) && readers.needsNotice($0) }
        // This runs for every token, and the names take a pass over all node states.
        guard !new.isEmpty else { return }
        readers.announce(new, as: subject, loop.node.names, savingOn: reader)
    }

    /// Cancels all tasks, leaves the mesh and, unless the process is about to exit, stops the
    /// node's threads.
    ///
    /// - Parameter finishWorkers: Stops the caller's own threads, which may use the node's.
    public consuming func finish(finishWorkers: () -> Void = {}) {
        jobs.closeAll(&loop)
        // A check that found a wrong result may still be identifying the faulty node.
        let end = SystemClock.now() + (wasSignalled ? .zero : settings.timeout)
        if loop.node.hasInquests, settings.onSignal == nil, !waitsForWorkers {
            // The process is about to exit, so its own signal handlers are no longer read.
            try? loop.watchSignals()
        }
        while loop.node.hasInquests, !loop.isSignalled, SystemClock.now() < end {
            guard (try? loop.turn(until: end)) != nil else { break }
        }
        // If the goodbye fails, peers detect the departure themselves.
        if !settings.isAlone { try? loop.leave(lingers: !jobs.hasHadAny) }
        guard waitsForWorkers else { return }
        finishWorkers()
        reader.finish()
        loop.finish()
    }

    // MARK: messages

    mutating func beginLeaving(waitsForWorkers: Bool) {
        isLeaving = true
        self.waitsForWorkers = waitsForWorkers
    }

    mutating func open(_ job: OpenJobs.Request) {
        jobs.open(job, timeout: settings.timeout, on: &loop)
    }

    // MARK: peers

    /// Retries bootstrapping while the client has no peers. The local node may start after the
    /// client, or restart on another port.
    private mutating func searchForPeers() {
        let now = SystemClock.now()
        guard nextPeerSearch <= now else { return }
        if loop.node.peerCount > 0 { peerSearchCount = 0 }
        nextPeerSearch = now + Self.peerSearchInterval * min(1 + peerSearchCount, 10)
        guard loop.node.peerCount == 0 else { return keepPeers() }
        peerSearchCount += 1
        reader.submit { [link] in
            let (peers, key) = (link.settings.findPeers(), link.settings.findCircleKey())
            let isClosed = link.settings.isClosed()
            link.messages.require { $0.meet(peers, circleKey: key, isClosed: isClosed) }
        }
    }

    private mutating func keepPeers() {
        guard let keep = settings.keepPeers else { return }
        let addresses = loop.node.knownStates.prefix(Limits.rememberedNodeCount).compactMap {
            $0.record.addresses.first
        }
        guard !addresses.allSatisfy(keptPeers.contains) else { return }
        keptPeers = addresses
        reader.submit { keep(addresses) }
    }

    private mutating func meet(_ peers: [PeerAddress], circleKey: CircleKey?, isClosed: Bool) {
        loop.with { node, now, outbox in
            node.setSecluded(isClosed, at: now, into: &outbox)
            if let circleKey { node.setCircleKey(circleKey) }
            node.meet(peers, at: now, into: &outbox)
        }
    }
}

extension Limits {
    /// The most nodes whose addresses a server remembers for its next start.
    public static let rememberedNodeCount = 16
    /// The maximum number of messages queued for a session's thread. Wakeups may use only half,
    /// which reserves the rest for messages that open a job or end the session.
    static let sessionMessageCount = 65_536
}
