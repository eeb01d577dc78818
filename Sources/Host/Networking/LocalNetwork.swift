import CLinux
import Discovery
public import Identity
public import Mailboxes
public import Platform
public import Primitives
import Synchronization

/// Advertises a node and discovers others of its swarm on the local networks, using multicast DNS.
/// `LocalDiscovery` decides what to send and when.
///
/// It runs on its own thread, because it receives all of the network's mDNS traffic.
public final class LocalNetwork: Sendable {
    /// The state shared between the node's main thread and its mDNS discovery thread.
    private final class Shared: Sendable {
        let found: Mailbox<PeerAddress>
        let problem = Mutex<Problem?>(nil)
        /// The doorbells of the node's main thread, and of the discovery thread.
        let nodeBell: Doorbell
        let bell: Doorbell
        let poll: Descriptor
        /// A netlink socket that reports interface changes.
        let watch: Descriptor
        let isAlone = Atomic(true)
        let isEnding = Atomic(false)

        init(_ doorbell: Doorbell) throws(SystemError) {
            found = Mailbox(capacity: Limits.localNodeCount, doorbell: doorbell)
            nodeBell = doorbell
            bell = try Doorbell.open()
            poll = try Descriptor(bored_poll_open(), "epoll_create")
            watch = try Descriptor(bored_interfaces_watch(), "netlink")
            try listen(to: bell.descriptor, Talk.bellToken)
            try listen(to: watch.number, Talk.watchToken)
        }

        func listen(to descriptor: CInt, _ token: UInt32) throws(SystemError) {
            _ = try checked(bored_poll_add(poll.number, descriptor, token), "epoll_ctl")
        }
    }

    private let shared: Shared
    private let thread: PlainThread

    /// Starts the thread that advertises this node and discovers peers by mDNS. Throws if the
    /// machine is out of threads or file descriptors.
    ///
    /// - Parameters:
    ///   - bound: the address that the node listens on.
    ///   - doorbell: rung when a node is discovered, or `problem` changes.
    public init(
        _ id: NodeID, swarm: SwarmKey, bound: PeerAddress, doorbell: Doorbell
    ) throws(SystemError) {
        let shared = try Shared(doorbell)
        let core = LocalDiscovery(
            label: "bored-\(id.description.prefix(16))", port: bound.port,
            swarm: LocalSwarm(swarm), seed: SystemEntropy.seed())
        // At background priority, a busy computer would answer after clients have stopped waiting.
        thread = try PlainThread(name: "bored-local") {
            var talk = Talk(core, bound: bound, shared)
            talk.run()
        }
        self.shared = shared
    }

    /// Dequeues the address of the next node that mDNS has discovered on the local network, if any.
    public func next() -> PeerAddress? { shared.found.next() }

    /// What currently hinders discovery, if anything. Any thread may read it.
    public var problem: Problem? { shared.problem.withLock { $0 } }

    /// Tells the mDNS thread whether the node has no peers. While it has none, the thread keeps
    /// querying the local network.
    public func note(isAlone: Bool) {
        let old = shared.isAlone.exchange(isAlone, ordering: .sequentiallyConsistent)
        if old != isAlone { shared.bell.ring() }
    }

    /// Sends an mDNS goodbye for this node and stops the discovery thread.
    public func finish() {
        shared.isEnding.store(true, ordering: .sequentiallyConsistent)
        shared.bell.ring()
        thread.join()
    }

    // MARK: the thread

    /// The discovery thread's event loop, which connects `LocalDiscovery` to the mDNS sockets.
    private struct Talk {
        static let bellToken: UInt32 = 0
        static let watchToken: UInt32 = 1
        private static let firstSocketToken: UInt32 = 2
        /// How long to wait after a network interface change before reopening the mDNS sockets.
        /// Changes come in bursts: an address, a route, then the same for IPv6.
        private static let settleTime = Interval.milliseconds(500)

        private var core: LocalDiscovery
        private let bound: PeerAddress
        private let shared: Shared
        private var links: [Link] = []
        private var sockets: [LinkSocket] = []
        private var nextLook = Instant.origin
        private var nextRetry = Instant.never
        private var retryWait = Interval.zero

        init(_ core: LocalDiscovery, bound: PeerAddress, _ shared: Shared) {
            self.core = core
            self.bound = bound
            self.shared = shared
        }

        mutating func run() {
            while !shared.isEnding.load(ordering: .sequentiallyConsistent) {
                let now = SystemClock.now()
                if nextLook <= now { look(at: now) }
                core.change(
                    isAlone: shared.isAlone.load(ordering: .sequentiallyConsistent), at: now)
                send(core.fire(at: now))
                for address in core.takeFound() { shared.found.post(address) }
                retry(at: now)
                publishProblem()
                wait(until: min(core.nextDeadline, nextLook, nextRetry))
            }
            send(core.farewell())
        }

        /// Reopens the mDNS sockets if this machine's network interfaces or their addresses have
        /// changed.
        private mutating func look(at now: Instant) {
            nextLook = .never
            let found = Link.all { [bound] address in
                bound.isWildcard
                    ? address.isIPv4 || !bound.isIPv4
                    : address.high == bound.high && address.low == bound.low
            }
            guard found != links else { return }
            links = found
            reopen(at: now)
        }

        private mutating func reopen(at now: Instant) {
            // Close the old sockets first.
            sockets = []
            sockets = Link.searched(among: links).flatMap { LinkSocket.open($0, isMember: true) }
            for (index, socket) in sockets.enumerated() {
                let token = Self.firstSocketToken + UInt32(index)
                try? shared.listen(to: socket.descriptor.number, token)
            }
            let queryOnly = sockets.indices.filter { !sockets[$0].isMember }
            core.change(to: sockets.map(\.link.addresses), queryOnly: queryOnly, at: now)
        }

        /// Keeps querying on sockets that hear no announcements, and takes the mDNS port once it is
        /// free. No event tells of a closed port or a changed firewall.
        private mutating func retry(at now: Instant) {
            if nextRetry <= now, sockets.contains(where: \.canJoin) { reopen(at: now) }
            let deaf = sockets.indices.filter {
                !sockets[$0].isMember
                    || (sockets[$0].isBlocked && sockets[$0].link.isBlocked(sockets))
            }
            guard !deaf.isEmpty else { return (nextRetry, retryWait) = (.never, .zero) }
            if nextRetry <= now {
                for index in deaf { send([core.query(on: index, at: now)]) }
                nextRetry = .never
            }
            guard nextRetry == .never else { return }
            retryWait = DiscoverySettings.wait(after: retryWait)
            nextRetry = now + min(retryWait, DiscoverySettings.retryIntervalMaximum)
        }

        private func publishProblem() {
            let problem = Problem.find(links: links, sockets: sockets, unreached: core.unreached)
            let old = shared.problem.withLock { exchange(&$0, with: problem) }
            if old != problem { shared.nodeBell.ring() }
        }

        private func send(_ datagrams: [LocalDiscovery.Datagram]) {
            for datagram in datagrams {
                sockets[datagram.link].send(datagram.bytes, to: datagram.target)
            }
        }

        private mutating func wait(until deadline: Instant) {
            var nanoseconds = UInt64.max
            if deadline != .never { nanoseconds = deadline.since(SystemClock.now()).nanoseconds }
            var tokens = [UInt32](repeating: 0, count: 16)
            // The count matches the array's capacity.
            let count = unsafe bored_poll_wait(shared.poll.number, nanoseconds, &tokens, 16)
            let now = SystemClock.now()
            for token in tokens.prefix(Int(max(0, count))) {
                switch token {
                case Self.bellToken: shared.bell.clear()
                case Self.watchToken:
                    guard bored_interfaces_changed(shared.watch.number) != 0 else { continue }
                    nextLook = min(nextLook, now + Self.settleTime)
                default:
                    let index = Int(token - Self.firstSocketToken)
                    sockets[index].receive { bytes, source in
                        core.receive(bytes, from: source, on: index, at: now)
                    }
                }
            }
        }
    }
}

// MARK: clients

extension LocalNetwork {
    /// Sends a one-shot mDNS query for a swarm's nodes on behalf of a client, and repeats it if
    /// nothing responds and the timeout `patience` allows. Returns their addresses soon after the
    /// first response.
    public static func look(for swarm: SwarmKey, patience: Interval) -> [PeerAddress] {
        let found = search(for: LocalSwarm(swarm), patience: patience, awaiting: nil)
        // A node is met at the first of its routable addresses, and of its link-local ones.
        return [false, true].flatMap { isLinkLocal in
            var instances: Set<DNSName> = []
            return found.filter {
                $0.address.isIPv6LinkLocal == isLinkLocal && instances.insert($0.instance).inserted
            }.map(\.address)
        }
    }

    /// Whether this computer is on a network in which it can search.
    public static var isAvailable: Bool { !Link.searched().isEmpty }

    /// Up to `limit` addresses of the nodes on the local networks, whatever their swarms.
    public static func allNodes(limit: Int) -> [PeerAddress] {
        var seen: Set<PeerAddress> = []
        return search(for: .any, patience: DiscoverySettings.searchTime, awaiting: limit)
            .map(\.address).filter { seen.insert($0).inserted }
    }

    /// - Parameter limit: Nil to end soon after the first response. Otherwise the search takes all
    ///   of its time, and ignores the nodes beyond this many.
    private static func search(for local: LocalSwarm, patience: Interval, awaiting limit: Int?)
        -> [LocalSwarm.Node]
    {
        // A firewall may admit only multicast responses, but neighbors multicast at most once a
        // second, so query for both multicast and unicast responses.
        let sockets = Link.searched().flatMap { link in
            LinkSocket.open(link, isMember: true) + LinkSocket.open(link, isMember: false)
        }
        guard !sockets.isEmpty, let poll = try? Descriptor(bored_poll_open(), "epoll_create")
        else { return [] }
        for (index, socket) in sockets.enumerated() {
            _ = bored_poll_add(poll.number, socket.descriptor.number, UInt32(index))
        }
        let question = LocalSwarm.question.encoded
        var found: [LocalSwarm.Node] = []
        // Only the time spent listening counts. A busy client would otherwise give up on responses
        // that have arrived, or before its query has left.
        var now = Instant.origin
        var (end, nextQuestion, backoff) = (now + patience, now, Interval.zero)
        while now < end {
            let isAsking = found.isEmpty || limit != nil
            if isAsking, nextQuestion <= now {
                for socket in sockets { socket.send(question) }
                backoff = DiscoverySettings.wait(after: backoff)
                nextQuestion = now + backoff
            }
            var tokens = [UInt32](repeating: 0, count: 16)
            let wait = min(end, isAsking ? nextQuestion : end).since(now).nanoseconds
            let start = SystemClock.now()
            // The count matches the array's capacity.
            let count = unsafe bored_poll_wait(poll.number, wait, &tokens, 16)
            let slept = SystemClock.now().since(start)
            let hasOverslept = slept > Interval(nanoseconds: wait) + DiscoverySettings.gatherTime
            now = now + (hasOverslept ? DiscoverySettings.gatherTime : slept)
            for token in tokens.prefix(Int(max(0, count))) {
                let socket = sockets[Int(token)]
                socket.receive { bytes, source in
                    guard let message = try? DNSMessage(decoding: bytes) else { return }
                    let nodes = local.nodes(
                        in: message, from: source, own: socket.link.addresses)
                    if limit == nil, found.isEmpty, !nodes.isEmpty {
                        end = min(end, now + DiscoverySettings.gatherTime)
                    }
                    for node in nodes where found.count < limit ?? .max && !found.contains(node) {
                        found.append(node)
                    }
                }
            }
        }
        return found
    }
}
