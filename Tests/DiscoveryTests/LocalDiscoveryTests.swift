import Discovery
import Identity
import Primitives
import TestFigures
import Testing

/// A machine's addresses on one link, where each IPv4 subnet is a /24.
func link(_ addresses: PeerAddress...) -> [LinkAddress] {
    addresses.map { LinkAddress($0, hostBitCount: 8) }
}

/// Nodes that discover each other over simulated mDNS.
struct LocalDiscoveryTests {
    private let swarm = LocalSwarm(SwarmKey(name: "home"))

    private func node(_ number: UInt8, port: UInt16 = 7_777, in swarm: LocalSwarm? = nil)
        -> LocalDiscovery
    {
        var node = LocalDiscovery(
            label: "bored-\(number)", port: port, swarm: swarm ?? self.swarm, seed: UInt64(number))
        node.change(to: [link(place(number))], at: .origin)
        return node
    }

    private func place(_ number: UInt8, port: UInt16 = 0) -> PeerAddress {
        PeerAddress(192, 168, 1, number, port: port)
    }

    /// Runs the nodes on one network until `end`, and calls `body` with each datagram.
    private func talk(
        _ nodes: inout [LocalDiscovery], from start: Instant = .origin, until end: Instant,
        _ body: (Instant, LocalDiscovery.Datagram) -> Void = { _, _ in }
    ) {
        var now = start
        while now < end {
            for speaker in nodes.indices {
                for datagram in nodes[speaker].fire(at: now) {
                    body(now, datagram)
                    let source = place(UInt8(speaker + 1), port: LocalSwarm.port)
                    // A multicast reaches every node, including its sender.
                    for index in nodes.indices where datagram.target == nil {
                        nodes[index].receive(datagram.bytes, from: source, on: 0, at: now)
                    }
                }
            }
            now = max(now + .milliseconds(1), nodes.map(\.nextDeadline).min() ?? end)
        }
    }

    @Test func `two nodes find each other, and nobody else's`() {
        let others = LocalSwarm(SwarmKey(name: "neighbours"))
        var nodes = [node(1), node(2, port: 9), node(3, in: others)]
        talk(&nodes, until: .origin + .milliseconds(300))
        #expect(nodes[0].takeFound() == [place(2, port: 9)])
        #expect(nodes[1].takeFound() == [place(1, port: 7_777)])
        // Further messages reveal no new nodes.
        talk(&nodes, from: .origin + .milliseconds(300), until: .origin + .seconds(9))
        #expect(nodes[0].takeFound().isEmpty)
        #expect(nodes[2].takeFound().isEmpty)
    }

    @Test func `nodes with peers are silent at rest, and one that is alone asks ever more rarely`()
    {
        var nodes = [node(1), node(2)]
        for index in nodes.indices { nodes[index].change(isAlone: false, at: .origin) }
        let start = Instant.origin + .seconds(10)
        talk(&nodes, until: start)
        #expect(nodes.allSatisfy { $0.nextDeadline == .never })
        nodes[0].change(isAlone: true, at: start)
        var (count, byteCount) = (0, 0)
        talk(&nodes, from: start, until: start + .hours(24)) { _, datagram in
            count += 1
            byteCount += datagram.bytes.count
        }
        // About 13 queries until the interval reaches an hour, then 23 more, each with a response.
        #expect((40...80).contains(count) && byteCount < 24 * 1_000)
    }

    @Test func `a node tells everybody once a second at most, however often it is asked`() throws {
        var nodes = [node(1)]
        nodes[0].change(isAlone: false, at: .origin)
        let question = LocalSwarm.question.encoded
        var told: [Instant] = []
        var now = Instant.origin + .seconds(10)
        talk(&nodes, until: now)
        for _ in 0..<5_000 {
            nodes[0].receive(question, from: place(9, port: LocalSwarm.port), on: 0, at: now)
            told += nodes[0].fire(at: now).map { _ in now }
            now = now + .milliseconds(1)
        }
        #expect(told.count == 5)
        #expect(zip(told, told.dropFirst()).allSatisfy { $1.since($0) >= .seconds(1) })
    }

    @Test func `who asks by plain DNS gets an answer of its own, which it may keep for seconds`()
        throws
    {
        var node = node(1)
        node.change(isAlone: false, at: .origin)
        var question = LocalSwarm.question
        question.id = 77
        let asker = place(5, port: 40_000)
        var now = Instant.origin + .seconds(10)
        while node.nextDeadline < now { _ = node.fire(at: node.nextDeadline) }
        node.receive(question.encoded, from: asker, on: 0, at: now)
        now = now + .milliseconds(120)
        let answer = try #require(node.fire(at: now).first)
        #expect(answer.target == asker)
        let message = try DNSMessage(decoding: answer.bytes)
        #expect(message.id == 77 && message.questions == question.questions)
        #expect(
            (message.answers + message.additions).allSatisfy { $0.seconds <= 10 && !$0.isUnique })
        #expect(
            swarm.nodes(in: message, from: place(1, port: 5_353), own: []).map(\.address)
                == [place(1, port: 7_777)])
    }

    @Test func `who knows the node already gets no answer`() throws {
        var node = node(1)
        node.change(isAlone: false, at: .origin)
        var pointers: [DNSMessage.Record] = []
        while node.nextDeadline != .never {
            for datagram in node.fire(at: node.nextDeadline) {
                pointers = try DNSMessage(decoding: datagram.bytes).answers.filter {
                    $0.name == LocalSwarm.service
                }
            }
        }
        var question = LocalSwarm.question
        question.answers = pointers
        let now = Instant.origin + .seconds(100)
        node.receive(question.encoded, from: place(2, port: 5_353), on: 0, at: now)
        #expect(pointers.count == 1 && node.nextDeadline == .never)
    }

    @Test func `a machine in another network tells of itself there and asks anew`() throws {
        var node = node(1)
        node.change(isAlone: false, at: .origin)
        while node.nextDeadline != .never { _ = node.fire(at: node.nextDeadline) }
        let now = Instant.origin + .hours(1)
        node.change(to: [link(PeerAddress(10, 0, 0, 7, port: 0))], at: now)
        let said = try node.fire(at: now + .milliseconds(120)).map { datagram in
            try DNSMessage(decoding: datagram.bytes)
        }
        let place = DNSMessage.Content.address(PeerAddress(10, 0, 0, 7, port: 0))
        #expect(said.contains { $0.isAnswer && $0.answers.contains { $0.content == place } })
        #expect(said.contains { $0.questions == LocalSwarm.question.questions })
    }

    /// The records that a node announces.
    private func records(of node: LocalDiscovery) throws -> [DNSMessage.Record] {
        var node = node
        let sent = try node.fire(at: .origin + .seconds(1)).map {
            try DNSMessage(decoding: $0.bytes)
        }
        return sent.filter(\.isAnswer).flatMap(\.answers)
    }

    /// Runs a node for two seconds next to a reflector that returns each cached record separately,
    /// and only on request. Returns the node's questions.
    private func query(_ node: inout LocalDiscovery, cache: [DNSMessage.Record]) throws
        -> [DNSMessage.Question]
    {
        var asked: [DNSMessage.Question] = []
        while node.nextDeadline < .origin + .seconds(2) {
            let now = node.nextDeadline
            let questions = try node.fire(at: now).flatMap {
                try DNSMessage(decoding: $0.bytes).questions
            }
            asked += questions
            for record in cache where questions.contains(where: { $0.name == record.name }) {
                var response = DNSMessage(isAnswer: true)
                response.answers = [record]
                node.receive(response.encoded, from: place(254, port: 5_353), on: 0, at: now)
            }
        }
        return asked
    }

    @Test func `a node behind a reflector is found from records that arrive one by one`() throws {
        var asker = node(1)
        _ = try query(&asker, cache: try records(of: node(2, port: 9)))
        #expect(asker.takeFound() == [place(2, port: 9)])
    }

    @Test func `the address of another swarm's node is not asked for`() throws {
        var asker = node(1)
        let stranger = node(2, in: LocalSwarm(SwarmKey(name: "neighbours")))
        let asked = try query(&asker, cache: try records(of: stranger))
        #expect(asker.takeFound().isEmpty && !asked.contains { $0.kind == .address4 })
    }

    @Test(.slow) func `hundreds of pointers that lead nowhere cause few queries`() throws {
        var asker = node(1)
        let pointers = (0..<500).map { number in
            DNSMessage.Record(
                LocalSwarm.service, isUnique: false, seconds: 100,
                .pointer(LocalSwarm.service.child("ghost-\(number)")))
        }
        let followUps = try query(&asker, cache: pointers).count { $0.kind != .pointer }
        #expect((1...2 * Limits.localFollowUpCount).contains(followUps))
    }

    @Test func `a response from another port than 5353 is ignored`() throws {
        var asker = node(1)
        var response = DNSMessage(isAnswer: true)
        response.answers = try records(of: node(2))
        asker.receive(response.encoded, from: place(2, port: 40_000), on: 0, at: .origin)
        #expect(asker.takeFound().isEmpty)
        #expect(swarm.nodes(in: response, from: place(2, port: 40_000), own: []).isEmpty)
        asker.receive(response.encoded, from: place(2, port: 5_353), on: 0, at: .origin)
        #expect(asker.takeFound() == [place(2, port: 7_777)])
    }

    @Test func `a node without the mDNS port sends nothing but plain queries`() {
        var nodes = [node(1)]
        nodes[0].change(to: [link(place(1))], queryOnly: [0], at: .origin)
        var sent: Set<[UInt8]> = []
        talk(&nodes, until: .origin + .seconds(10)) { sent.insert($1.bytes) }
        #expect(sent == [LocalSwarm.question.encoded] && nodes[0].farewell().isEmpty)
    }

    @Test func `a node with peers accepts the response to an extra query`() throws {
        var asker = node(1)
        asker.change(isAlone: false, at: .origin)
        var response = DNSMessage(isAnswer: true)
        response.answers = try records(of: node(2))
        let now = Instant.origin + .hours(1)
        _ = asker.query(on: 0, at: now)
        asker.receive(response.encoded, from: place(2, port: 5_353), on: 0, at: now)
        #expect(asker.takeFound() == [place(2, port: 7_777)])
    }

    @Test func `a found node counts as unreached after five seconds, until there is a peer`() {
        var nodes = [node(1), node(2)]
        let (early, late) = (Instant.origin + .seconds(5), Instant.origin + .seconds(6))
        talk(&nodes, until: early)
        #expect(nodes[0].unreached.isEmpty)
        nodes[1].change(isAlone: false, at: early)
        talk(&nodes, from: early, until: late)
        #expect(nodes.map(\.unreached) == [[place(2, port: 7_777)], []])
        nodes[0].change(isAlone: false, at: late)
        #expect(nodes[0].unreached.isEmpty)
    }

    @Test func `a node that leaves takes back what it said`() throws {
        let bytes = try #require(node(1).farewell().first?.bytes)
        let message = try DNSMessage(decoding: bytes)
        #expect(!message.answers.isEmpty && message.answers.allSatisfy { $0.seconds == 0 })
        #expect(swarm.nodes(in: message, from: place(1, port: 5_353), own: []).isEmpty)
    }
}
