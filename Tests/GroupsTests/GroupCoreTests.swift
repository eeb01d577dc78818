import Groups
import Primitives
import TestVectors
import Testing
import Wire

/// Tests how a leader and its helpers form a group. Member 0 leads.
@Suite struct GroupCoreTests {
    private static func bytes(_ number: Int) -> Bytes32 {
        Bytes32(Array(repeating: UInt8(number), count: 32))
    }

    private let weights = GroupWeights(model: Digest(Self.bytes(3)), pieces: 1..<9)
    private let address = PeerAddress(10, 0, 0, 1, port: 7_777)
    private var cores = (0..<10).map { GroupCore(entropy: Self.bytes($0)) }
    private var refusals: [Int: HelperState] = [:]
    private var now = Instant.origin + .hours(1)
    /// What the drivers were last told: the leader's links, and each helper's.
    private var links: [GroupLink] = []
    private var helped: [Int: GroupLink] = [:]
    private var messageCount = 0

    private func id(_ member: Int) -> NodeID { NodeID(Self.bytes(member)) }

    /// Runs a member's core, and then carries messages and does the drivers' work until all is
    /// quiet.
    private mutating func act(_ member: Int, _ body: (inout GroupCore, inout MessageQueue) -> Void)
    {
        var queue = MessageQueue()
        body(&cores[member], &queue)
        while let work = cores[member].nextWork() {
            switch work {
            case .lead(_, let current):
                links = current
                cores[member].opened(port: 5_000, at: now, into: &queue)
            case .help(_, let link):
                helped[member] = link
                cores[member].prepared(link: link.number, port: 6_000, into: &queue)
            case .stopHelping: helped[member] = nil
            }
        }
        while let message = queue.next() {
            messageCount += 1
            let recipient = Int(message.recipient.bytes[0])
            let consent =
                refusals[recipient].map(GroupCore.Consent.withheld)
                ?? .given(shareLimit: 100, address: address)
            act(recipient) { [now, sender = id(member)] core, queue in
                guard let question = core.receive(message.bytes, from: sender, at: now) else {
                    return
                }
                core.answer(question, with: consent, at: now, into: &queue)
            }
        }
    }

    private mutating func work(among members: [Int], after time: Interval = .zero) {
        now = now + time
        let neighbors = members.map {
            GroupCore.Neighbor(id($0), payee: id($0), address: address, obstacle: nil)
        }
        act(0) { [now, weights] core, queue in
            if core.use(weights, at: now) { core.review(neighbors, at: now, into: &queue) }
        }
    }

    @Test mutating func `the nearest seven that are willing help, and learn the leader's port`() {
        refusals[2] = .busy
        work(among: Array(1...9))
        #expect(helped.keys.sorted() == [1, 3, 4, 5, 6, 7])
        work(among: Array(1...9), after: .seconds(2))
        #expect(helped.keys.sorted() == [1, 3, 4, 5, 6, 7, 8])
        #expect(links.map(\.key) == helped.sorted { $0.key < $1.key }.map(\.value.key))
        #expect(Set(links.map(\.key)).count == 7 && links.allSatisfy { $0.address.port == 6_000 })
        #expect(helped.values.allSatisfy { $0.address.port == 5_000 })
    }

    @Test mutating func `each other address of a distant neighbor is tried once in a while`() {
        let others = [PeerAddress(10, 1, 0, 1, port: 7_777), PeerAddress(10, 2, 0, 1, port: 7_777)]
        let neighbors = [(1, HelperState.distant), (2, nil)].map {
            GroupCore.Neighbor(id($0), payee: id($0), address: address, obstacle: $1)
        }
        act(0) { [now, weights] core, queue in
            if core.use(weights, at: now) { core.review(neighbors, at: now, into: &queue) }
        }
        var tried: [PeerAddress?] = []
        for (member, minute) in [(2, 0), (1, 0), (1, 1), (1, 9), (1, 10)] {
            let (node, time) = (id(member), now + .minutes(1) * minute)
            tried.append(cores[0].addressToTry(of: node, among: others, at: time))
        }
        #expect(tried == [nil, others[0], others[1], nil, others[0]])
    }

    @Test func `a helper downloads rarely while its leader has work, and then without pause`() {
        var downloads = HelperDownloads()
        var starts: [Int] = []
        for second in 0..<70 {
            let time = now + .seconds(1) * second
            if second <= 62, second % 2 == 0 { downloads.want(weights, at: time) }
            guard downloads.takeDue(at: time) == [weights] else { continue }
            // The first batch is small.
            downloads.batchStarted(byteCount: second == 0 ? 8 << 20 : 128 << 20, at: time)
            starts.append(second)
        }
        #expect(starts == [0, 2, 32, 62, 65, 66, 67, 68, 69])
        #expect(downloads.takeDue(at: now + .minutes(7)).isEmpty)
        #expect(downloads.nextDeadline == .never)
    }

    @Test mutating func `a link is renewed while there is work, and then expires in silence`() {
        work(among: [1])
        let (first, count) = (links, messageCount)
        for _ in 0..<600 { work(among: [1], after: .seconds(1)) }
        #expect(links == first && messageCount == count + 20)
        #expect(cores[0].nextDeadline == .never)
        now = cores[1].nextDeadline
        act(1) { [now] core, _ in core.fire(at: now) }
        #expect(helped.isEmpty && messageCount == count + 20 && cores[1].nextDeadline == .never)
        work(among: [1])
        #expect(links.count == 1 && links[0].key != first[0].key)
    }

    @Test(arguments: [0, 1])
    mutating func `a restart of either side gives a new key`(member: Int) {
        work(among: [1])
        let old = links[0].key
        cores[member] = GroupCore(entropy: Self.bytes(99))
        work(among: [1], after: .minutes(1))
        #expect(links.count == 1 && links[0].key != old && helped[1]?.key == links[0].key)
    }

    @Test mutating func `a helper whose owner returns leaves, and comes back later`() {
        work(among: [1, 2])
        act(1) { [leader = id(0)] core, queue in core.decline(leader, .busy, into: &queue) }
        #expect(links.count == 1 && cores[0].status.helpers.map(\.state) == [.busy, .ready])
        work(among: [1, 2], after: .seconds(2))
        #expect(links.count == 2)
    }

    @Test mutating func `a suspended group keeps its helpers`() {
        work(among: [1])
        let (before, count) = (links, messageCount)
        act(0) { core, _ in core.setSuspended(true) }
        #expect(links.isEmpty && cores[0].status(for: weights.model) == nil)
        act(0) { core, _ in core.setSuspended(false) }
        #expect(links == before && messageCount == count)
    }

    @Test mutating func `another model gets the group only once the first is idle`() {
        work(among: [1])
        let other = GroupWeights(model: Digest(Self.bytes(4)), pieces: 1..<3)
        let areDue = [1, 2].map { cores[0].use(other, at: now + .seconds($0)) }
        #expect(areDue == [false, true] && cores[0].weights == other)
    }

    @Test func `messages are those of the specification`() throws {
        let vectors = try ByteVectors("groups.json")
        let messages: [String: GroupMessage] = [
            "askHelp": .ask(weights, link: 7, port: 5_000),
            "helpGranted": .grant(
                weights, link: 7, key: try vectors.raw("key"), port: 6_000, shareLimit: 1_024),
            "helpDeclined": .decline(.lacksMemory),
        ]
        for (name, message) in messages {
            let bytes = try vectors[name]
            #expect(try message.encoded == bytes && GroupMessage(decoding: bytes) == message)
            for count in 0..<bytes.count {
                #expect((try? GroupMessage(decoding: Array(bytes.prefix(count)))) == nil)
            }
        }
    }
}
