internal import Identity
internal import Kademlia
internal import Primitives

/// A simulation of DHT lookups alone, which scales to millions of nodes. Each node is just an ID
/// until a lookup contacts it. It then gets a production `KademliaCore`, with randomly chosen nodes
/// in each bucket of its routing table.
///
/// Sessions are modeled as a delay, and there is no gossip. A node's exchanges with its neighbors
/// don't depend on the swarm's size, and `Internet` covers them.
public final class CoarseWorld {
    /// The node count, seed and workload of a simulation that models only DHT lookups.
    public struct Settings: Sendable {
        public var nodeCount: Int
        public var seed: UInt64
        public var lookupCount = 2_000
        /// The share of nodes that are offline but still listed in routing tables.
        public var gonePerMillion = 100_000
        /// The number of nodes offered to each bucket of a simulated node's DHT routing table.
        public var bucketEntryCount = Limits.bucketEntryCount

        public init(nodeCount: Int, seed: UInt64) {
            self.nodeCount = nodeCount
            self.seed = seed
        }
    }

    /// A reference wrapper for the DHT core of a node that a lookup has contacted.
    private final class Member {
        var core: KademliaCore
        init(_ core: consuming KademliaCore) { self.core = core }
    }

    /// A DHT message in flight between two nodes.
    private struct Message {
        let bytes: [UInt8]
        let sender: Int
        let receiver: Int
    }

    private let settings: Settings
    private let ids: IDSpace
    private var records: [NodeRecord?]
    /// The simulated nodes that the current DHT lookup has contacted.
    private var members = OrderedTable<Int, Member>()
    private var queue = EventQueue<Message>()
    private var outgoing = MessageQueue()
    private var now = Instant.origin + .hours(1)

    public init(_ settings: Settings) {
        precondition(settings.nodeCount > 1)
        self.settings = settings
        ids = IDSpace(count: settings.nodeCount, seed: settings.seed)
        records = Array(repeating: nil, count: ids.count)
    }

    public func run() -> LookupFigures {
        var random = SeededRandom(seed: settings.seed)
        var figures = LookupFigures()
        let living = ids.indices.filter { !isGone($0) }
        while figures.count < settings.lookupCount, living.count > 1 {
            let asker = living[random.below(living.count)]
            let target = living[random.below(living.count)]
            guard asker != target else { continue }
            figures.count += 1
            guard let hopCount = lookUp(target, from: asker) else { continue }
            figures.foundCount += 1
            figures.hopCounts.append(hopCount)
        }
        return figures
    }

    /// Runs one simulated DHT lookup and returns its hop count, or nil if the target was not found.
    private func lookUp(_ target: Int, from place: Int) -> Int? {
        (members, queue) = (OrderedTable(), EventQueue())
        let asker = member(place)
        _ = asker.core.findNodes(near: ids[target].id, urgent: true, at: now, into: &outgoing)
        var hopCount = asker.core.counters.hopCount
        while true {
            send(from: place, isCall: true)
            if case .foundNodes(_, let found) = asker.core.nextEvent() {
                guard found.first?.id == ids[target].id else { return nil }
                return Int(asker.core.counters.hopCount - hopCount)
            }
            hopCount = asker.core.counters.hopCount
            let deadline = max(now, asker.core.nextDeadline)
            guard let (instant, message) = queue.next(before: deadline) else {
                now = deadline
                asker.core.fire(at: now, into: &outgoing)
                continue
            }
            now = instant
            let receiver = member(message.receiver)
            meet(message.sender, at: receiver)
            receiver.core.receive(
                message.bytes, from: ids[message.sender].id, at: now, into: &outgoing)
            if receiver !== asker { send(from: message.receiver, isCall: false) }
        }
    }

    /// Schedules the delivery of a simulated node's outgoing DHT messages. A request waits for a
    /// handshake first, and for three more round trips through the home relay if the receiver is
    /// behind NAT.
    private func send(from sender: Int, isCall: Bool) {
        while let message = outgoing.next() {
            let receiver = ids.firstPlace { $0 >= message.recipient }
            guard !isGone(receiver) else { continue }
            let there = site(receiver)
            let wayCount = !isCall ? 1 : there.routerKind ?? .fullCone == .fullCone ? 3 : 9
            queue.add(
                Message(bytes: message.bytes, sender: sender, receiver: receiver),
                at: now + site(sender).latency(to: there) * wayCount)
        }
    }

    // MARK: nodes

    private func random(for place: Int, purpose: UInt64) -> SeededRandom {
        SeededRandom(seed: ids[place].id.raw.second ^ purpose)
    }

    private func isGone(_ place: Int) -> Bool {
        var random = random(for: place, purpose: 1)
        return random.chance(perMillion: settings.gonePerMillion)
    }

    private func site(_ place: Int) -> Site {
        var random = random(for: place, purpose: 2)
        return Site(number: place, random: &random)
    }

    private func record(_ place: Int) -> NodeRecord {
        if let known = records[place] { return known }
        let record = NodeRecord(
            keys: .seeded(ids[place].keySeed, suite: .simulated), sequence: 1,
            addresses: [Site.host(place, port: 7_777)])
        records[place] = record
        return record
    }

    private func meet(_ place: Int, at member: Member) {
        let record = record(place)
        member.core.peerEstablished(
            record, address: record.addresses[0], roundTrip: nil, at: now, into: &outgoing)
    }

    /// Returns the simulated DHT node at an index in the sorted IDs, creating it if needed. A node
    /// always gets the same routing table.
    private func member(_ place: Int) -> Member {
        if let known = members[place] { return known }
        var random = random(for: place, purpose: 3)
        let member = Member(
            KademliaCore(
                own: record(place), suite: .simulated, puzzleBitCount: 0,
                settings: KademliaSettings(), seed: random.next()))
        members[place] = member
        for other in ids.routingTable(of: place, perBucket: settings.bucketEntryCount, &random) {
            meet(other, at: member)
            member.core.peerClosed(ids[other].id, at: now, into: &outgoing)
        }
        return member
    }
}
