public import Primitives

/// Peer discovery on local networks with mDNS and DNS-SD (RFC 6762, RFC 6763). A node answers
/// queries, announces itself when it joins a network, and queries until it has peers. Otherwise it
/// is silent.
///
/// Probing (section 8.1) is skipped, as section 8 advises for names that are known to be unique.
/// These names derive from the node's key.
public struct LocalDiscovery: Sendable {
    /// An outgoing mDNS message on one local network: multicast if `target` is nil, otherwise
    /// unicast.
    public struct Datagram: Hashable, Sendable {
        public var link: Int
        public var target: PeerAddress?
        public var bytes: [UInt8]
    }

    /// The mDNS state for one local network.
    private struct Link: Sendable {
        var addresses: [LinkAddress]
        /// Whether the link's socket lacks port 5353. It can then only send one-shot queries, which
        /// get unicast responses (sections 5.1 and 6.7).
        var isQueryOnly: Bool
        var announcementsLeft = DiscoverySettings.announcementCount
        /// When this node next multicasts its mDNS records on a network; `never` if no response is
        /// pending.
        var nextAnswer: Instant
        var earliestAnswer = Instant.origin
        var resolver: ServiceResolver
        /// When to send an mDNS query for the records that other nodes' responses have left out.
        var nextFollowUp = Instant.never
    }

    /// A pending unicast mDNS response and the time at which to send it.
    private struct Reply: Sendable {
        var datagram: Datagram
        var moment: Instant
    }

    private let swarm: LocalSwarm
    private let instance: DNSName
    private let host: DNSName
    private let port: UInt16
    private var random: SeededRandom
    private var links: [Link] = []
    private var replies: [Reply] = []
    private var nextQuestion = Instant.never
    private var questionCount = 0
    private var questionWait = Interval.zero
    private var lastQuestion = Instant.origin
    /// Whether the node has no peers, in which case it keeps sending mDNS queries.
    private var isAlone = true
    private var found: [PeerAddress] = []
    /// The node addresses that the current mDNS search has already reported, so that none is
    /// reported twice.
    private var told: [PeerAddress] = []
    private var connectDeadline = Instant.never
    /// The addresses that were found a while ago, if the node still has no peers.
    public private(set) var unreached: [PeerAddress] = []

    /// Creates a node's mDNS responder and browser, which are silent until they are given a
    /// network.
    ///
    /// - Parameters:
    ///   - label: The node's unique DNS-SD instance name, made of letters, digits and hyphens.
    ///   - port: The port on which the node listens.
    public init(label: String, port: UInt16, swarm: LocalSwarm, seed: UInt64) {
        self.swarm = swarm
        self.port = port
        instance = LocalSwarm.service.child(label)
        host = DNSName(labels: [label, "local"])
        random = SeededRandom(seed: seed)
    }

    // MARK: inputs

    /// Sets the local networks on which mDNS runs, each given by the machine's addresses in it, and
    /// starts a new search for peers.
    ///
    /// - Parameter queryOnly: The indices of the networks whose sockets lack port 5353.
    public mutating func change(
        to networks: [[LinkAddress]], queryOnly: [Int] = [], at now: Instant
    ) {
        let resolver = ServiceResolver(swarm: swarm, ownInstance: instance)
        links = networks.enumerated().map { index, addresses in
            let isQueryOnly = queryOnly.contains(index)
            return Link(
                addresses: addresses, isQueryOnly: isQueryOnly,
                nextAnswer: isQueryOnly ? .never : now + delay(), resolver: resolver)
        }
        replies = []
        askAnew(at: now)
    }

    /// Tells mDNS discovery that the node has gained its first peer, or has lost its last, which
    /// starts a new search.
    public mutating func change(isAlone: Bool, at now: Instant) {
        guard isAlone != self.isAlone else { return }
        self.isAlone = isAlone
        if isAlone { askAnew(at: now) } else { (unreached, connectDeadline) = ([], .never) }
    }

    /// Handles an mDNS message from a local network. Messages that cannot be decoded are ignored,
    /// whether they are malformed or meant for other software.
    public mutating func receive(
        _ bytes: [UInt8], from source: PeerAddress, on link: Int, at now: Instant
    ) {
        guard links.indices.contains(link), let message = try? DNSMessage(decoding: bytes) else {
            return
        }
        if message.isAnswer {
            take(message, from: source, on: link, at: now)
        } else if !links[link].isQueryOnly {
            answer(message, of: source, on: link, at: now)
        }
    }

    /// Returns the node addresses that mDNS has found since the last call. Each is reported once
    /// per search.
    public mutating func takeFound() -> [PeerAddress] {
        defer { found = [] }
        return found
    }

    // MARK: outputs

    public var nextDeadline: Instant {
        let answers = links.map { min($0.nextAnswer, $0.nextFollowUp) }.min() ?? .never
        return min(answers, replies.map(\.moment).min() ?? .never, nextQuestion, connectDeadline)
    }

    /// Runs the mDNS timers, and returns the announcements, responses and queries that are due to
    /// be sent.
    public mutating func fire(at now: Instant) -> [Datagram] {
        var due = replies.filter { $0.moment <= now }.map(\.datagram)
        replies.removeAll { $0.moment <= now }
        for index in links.indices where links[index].nextAnswer <= now {
            var message = DNSMessage(isAnswer: true)
            message.answers = records(on: index)
            due.append(Datagram(link: index, bytes: message.encoded))
            links[index].earliestAnswer = now + DiscoverySettings.answerInterval
            links[index].announcementsLeft = max(0, links[index].announcementsLeft - 1)
            links[index].nextAnswer =
                links[index].announcementsLeft > 0 ? links[index].earliestAnswer : .never
        }
        for index in links.indices where links[index].nextFollowUp <= now {
            links[index].nextFollowUp = .never
            var message = DNSMessage(isAnswer: false)
            message.questions = links[index].resolver.takeQuestions(at: now)
            if !message.questions.isEmpty {
                due.append(Datagram(link: index, bytes: message.encoded))
            }
        }
        if nextQuestion <= now { due += ask(at: now) }
        if connectDeadline <= now { (unreached, connectDeadline) = (told, .never) }
        return due
    }

    /// The mDNS goodbye messages that withdraw this node's records, one per local network.
    public func farewell() -> [Datagram] {
        links.indices.filter { !links[$0].isQueryOnly }.map { index in
            var message = DNSMessage(isAnswer: true)
            // Keep the service enumeration record, which is still true for other nodes.
            message.answers = records(on: index).dropLast().map { record in
                var record = record
                record.seconds = 0
                return record
            }
            return Datagram(link: index, bytes: message.encoded)
        }
    }

    // MARK: queries

    private mutating func askAnew(at now: Instant) {
        (told, unreached, connectDeadline) = ([], [], .never)
        questionCount = 0
        questionWait = .zero
        nextQuestion = links.isEmpty ? .never : now + delay()
    }

    private mutating func ask(at now: Instant) -> [Datagram] {
        questionWait = DiscoverySettings.wait(after: questionWait)
        questionCount += 1
        let goesOn = isAlone || questionCount < DiscoverySettings.questionCount
        nextQuestion = goesOn ? now + questionWait : .never
        return links.indices.map { query(on: $0, at: now) }
    }

    /// Returns a query for one local network, whose responses are accepted even if the node has
    /// peers.
    public mutating func query(on link: Int, at now: Instant) -> Datagram {
        lastQuestion = now
        var message = LocalSwarm.question
        // Known-answer suppression: no host needs to send this node its own record (section 7.1).
        if !links[link].isQueryOnly {
            message.answers = records(on: link).filter { $0.content == .pointer(instance) }
        }
        return Datagram(link: link, bytes: message.encoded)
    }

    private mutating func take(
        _ message: DNSMessage, from source: PeerAddress, on link: Int, at now: Instant
    ) {
        guard isAlone || now < lastQuestion + DiscoverySettings.answerTime,
            LocalSwarm.isResponse(message, from: source), links[link].resolver.add(message, at: now)
        else { return }
        if links[link].nextFollowUp == .never { links[link].nextFollowUp = now + delay() }
        let own = links[link].addresses
        let complete = swarm.nodes(in: message, from: source, own: own)
        let assembled = links[link].resolver.nodes(from: source, own: own)
        for node in complete + assembled
        where node.instance != instance && !told.contains(node.address)
            && told.count < Limits.localNodeCount
        {
            told.append(node.address)
            found.append(node.address)
            if isAlone { connectDeadline = now + DiscoverySettings.connectTime }
        }
    }

    // MARK: responses

    private mutating func answer(
        _ message: DNSMessage, of source: PeerAddress, on link: Int, at now: Instant
    ) {
        let records = records(on: link)
        let wanted = records.filter { record in
            message.questions.contains { record.answers($0) }
                && !message.answers.contains { known in
                    known.name == record.name && known.content == record.content
                        && known.seconds >= record.seconds / 2
                }
        }
        guard !wanted.isEmpty else { return }
        let moment = now + delay()
        guard source.port != LocalSwarm.port else {
            // Multicast even if a unicast response would do, so that neighbors learn from it too.
            let next = max(moment, links[link].earliestAnswer)
            links[link].nextAnswer = min(links[link].nextAnswer, next)
            return
        }
        // A legacy unicast response repeats the question and has no cache-flush bits (section 6.7).
        guard message.questions.count == 1, replies.count < Limits.localReplyCount else { return }
        var reply = DNSMessage(isAnswer: true)
        reply.id = message.id
        reply.questions = message.questions
        func plain(_ record: DNSMessage.Record) -> DNSMessage.Record {
            let seconds = min(record.seconds, DiscoverySettings.plainSeconds)
            return DNSMessage.Record(
                record.name, isUnique: false, seconds: seconds, record.content)
        }
        reply.answers = wanted.map(plain)
        reply.additions = records.filter { !wanted.contains($0) }.map(plain)
        let datagram = Datagram(link: link, target: source, bytes: reply.encoded)
        replies.append(Reply(datagram: datagram, moment: moment))
    }

    /// This node's DNS-SD records for one local network, including its addresses there. The last is
    /// the service enumeration record (RFC 6763 section 9).
    private func records(on link: Int) -> [DNSMessage.Record] {
        let service = LocalSwarm.service
        let (short, long) = (DiscoverySettings.hostSeconds, DiscoverySettings.serviceSeconds)
        let addresses = links[link].addresses.map(\.address).map { address in
            let place = PeerAddress(high: address.high, low: address.low, port: 0)
            return DNSMessage.Record(host, isUnique: true, seconds: short, .address(place))
        }
        return [
            .init(service, isUnique: false, seconds: long, .pointer(instance)),
            .init(instance, isUnique: true, seconds: short, .service(port: port, host: host)),
            .init(instance, isUnique: true, seconds: long, .text([swarm.mark])),
        ] + addresses + [
            .init(Self.directory, isUnique: false, seconds: long, .pointer(service))
        ]
    }

    private static let directory = DNSName("_services._dns-sd._udp.local")

    private mutating func delay() -> Interval {
        random.interval(
            DiscoverySettings.delays.lowerBound, DiscoverySettings.delays.upperBound)
    }
}
