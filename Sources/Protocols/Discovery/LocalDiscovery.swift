public import Primitives

/// What a node says and hears on its local networks: it answers questions, tells of itself when it
/// comes, and asks for others until it has peers (RFC 6762, RFC 6763). At rest it is silent.
///
/// The probing of section 8.1 is left out, as section 8 advises for names that nobody else can
/// have: these come from the node's key.
public struct LocalDiscovery: Sendable {
    /// A message for everybody in a network, or for one asker.
    public struct Datagram: Hashable, Sendable {
        public var link: Int
        public var target: PeerAddress?
        public var bytes: [UInt8]
    }

    private struct Link: Sendable {
        var addresses: [PeerAddress]
        var announcementsLeft = DiscoverySettings.announcementCount
        /// When the node's records go to everybody; `never` where nobody wants them.
        var nextAnswer: Instant
        var earliestAnswer = Instant.origin
        var resolver: ServiceResolver
        /// When to query for the records that responses have left out.
        var nextFollowUp = Instant.never
    }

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
    /// Whether the node has no peer.
    private var isAlone = true
    private var found: [PeerAddress] = []
    /// Everything that was found since the node began to look round.
    private var told: [PeerAddress] = []

    /// - Parameters:
    ///   - label: the node's name, which nobody else has: letters, digits and dashes.
    ///   - port: where it listens.
    public init(label: String, port: UInt16, swarm: LocalSwarm, seed: UInt64) {
        self.swarm = swarm
        self.port = port
        instance = LocalSwarm.service.child(label)
        host = DNSName(labels: [label, "local"])
        random = SeededRandom(seed: seed)
    }

    // MARK: what happens

    /// The machine is in these networks from now on, each by its own addresses there.
    public mutating func change(to networks: [[PeerAddress]], at now: Instant) {
        let resolver = ServiceResolver(swarm: swarm, ownInstance: instance)
        links = networks.map { Link(addresses: $0, nextAnswer: now + delay(), resolver: resolver) }
        replies = []
        askAnew(at: now)
    }

    /// The node has lost its last peer, or has one.
    public mutating func change(isAlone: Bool, at now: Instant) {
        guard isAlone != self.isAlone else { return }
        self.isAlone = isAlone
        if isAlone { askAnew(at: now) }
    }

    /// A message has come from a network. What can't be read is somebody else's business, or a
    /// mistake: either is passed by.
    public mutating func receive(
        _ bytes: [UInt8], from source: PeerAddress, on link: Int, at now: Instant
    ) {
        guard links.indices.contains(link), let message = try? DNSMessage(decoding: bytes) else {
            return
        }
        if message.isAnswer {
            take(message, from: source, on: link, at: now)
        } else {
            answer(message, of: source, on: link, at: now)
        }
    }

    /// Addresses of nodes that were found: each once, until the node looks round anew.
    public mutating func takeFound() -> [PeerAddress] {
        defer { found = [] }
        return found
    }

    // MARK: what to say

    public var nextDeadline: Instant {
        let answers = links.map { min($0.nextAnswer, $0.nextFollowUp) }.min() ?? .never
        return min(min(answers, replies.map(\.moment).min() ?? .never), nextQuestion)
    }

    /// Everything that is to be said by now.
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
        return due
    }

    /// Takes back what the node has told of itself.
    public func farewell() -> [Datagram] {
        links.indices.map { index in
            var message = DNSMessage(isAnswer: true)
            // That there is such a service is true for others as well.
            message.answers = records(on: index).dropLast().map { record in
                var record = record
                record.seconds = 0
                return record
            }
            return Datagram(link: index, bytes: message.encoded)
        }
    }

    // MARK: questions

    private mutating func askAnew(at now: Instant) {
        told = []
        questionCount = 0
        questionWait = .zero
        nextQuestion = links.isEmpty ? .never : now + delay()
    }

    private mutating func ask(at now: Instant) -> [Datagram] {
        questionWait = DiscoverySettings.wait(after: questionWait)
        questionCount += 1
        lastQuestion = now
        let goesOn = isAlone || questionCount < DiscoverySettings.questionCount
        nextQuestion = goesOn ? now + questionWait : .never
        return links.indices.map { index in
            var message = LocalSwarm.question
            // Nobody need tell this node of itself (section 7.1).
            message.answers = records(on: index).filter { $0.content == .pointer(instance) }
            return Datagram(link: index, bytes: message.encoded)
        }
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
        }
    }

    // MARK: answers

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
            // Also where an answer to the asker alone would do: neighbours learn from it, too.
            let next = max(moment, links[link].earliestAnswer)
            links[link].nextAnswer = min(links[link].nextAnswer, next)
            return
        }
        // Plain DNS (section 6.7) wants its question again, and knows no unique records.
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

    /// The node's records in one network, with its addresses there; the last one says that there is
    /// such a service at all (RFC 6763 section 9).
    private func records(on link: Int) -> [DNSMessage.Record] {
        let service = LocalSwarm.service
        let (short, long) = (DiscoverySettings.hostSeconds, DiscoverySettings.serviceSeconds)
        let addresses = links[link].addresses.map { address in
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
