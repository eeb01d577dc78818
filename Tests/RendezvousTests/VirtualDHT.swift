import Primitives
import Rendezvous

/// A mainline DHT in virtual time, in which a third of the listed nodes are gone.
final class VirtualDHT {
    /// A fleet's node, behind a NAT that drops a mapping after 30 s.
    final class Member {
        var core: RendezvousCore
        var address: PeerAddress
        var situation: RendezvousCore.Situation? = .init(secret: .zero, unixSeconds: 0)
        var isOnline = true
        /// If set, it receives only this many more replies.
        var repliesLeft: Int?
        var dials: [PeerAddress: Instant] = [:]
        /// Sent and received, with headers, and with five inquiries for each dial.
        var byteCount = 0

        init(_ core: RendezvousCore, at address: PeerAddress) {
            (self.core, self.address) = (core, address)
        }
    }

    private(set) var members: [Member] = []
    private(set) var now = Instant.origin + .hours(1)
    var nodes: [MainlineNode] = []
    /// Nodes that reply, but store nothing.
    var impostors: Set<PeerAddress> = []
    var falsePeers: [PeerAddress] = []
    private var stored: [[UInt8]: [PeerAddress: Instant]] = [:]
    private var random: SeededRandom
    private var outbox = Outbox()

    init(seed: UInt64) {
        random = SeededRandom(seed: seed)
        nodes = (0..<250).map {
            MainlineNode(
                id: Array(Bytes32(random: &random).bytes.prefix(20)),
                address: PeerAddress(198, 18, $0, 1, port: 6_881))
        }
    }

    func add(hasRouters: Bool = true) -> Member {
        let member = Member(
            RendezvousCore(entropy: Bytes32(random: &random)),
            at: PeerAddress(203, 0, 113, UInt8(members.count + 1), port: 7_777))
        if hasRouters { member.core.setRouters(nodes.prefix(3).map(\.address), at: now) }
        members.append(member)
        return member
    }

    /// Whether two members punch a hole within some time.
    func connects(_ one: Member, _ other: Member, within time: Interval) -> Bool {
        let end = now + time
        one.situation?.members = []
        other.situation?.members = []
        while now < end {
            run(for: .seconds(2))
            guard let first = one.dials[other.address], let second = other.dials[one.address],
                now.since(min(first, second)) < .seconds(30)
            else { continue }
            one.situation?.members = [other.address]
            other.situation?.members = [one.address]
            return true
        }
        return false
    }

    func run(for time: Interval) {
        let end = now + time
        while now < end {
            now = now + .seconds(2)
            for member in members { step(member) }
        }
    }

    private func step(_ member: Member) {
        member.situation?.unixSeconds = 84_000 + now.nanoseconds / 1_000_000_000 - 3_600
        for address in member.core.review(member.situation, at: now) {
            member.dials[address] = now
            member.byteCount += 5 * 380
        }
        if member.core.nextDeadline <= now { member.core.fire(at: now, into: &outbox) }
        while outbox.count > 0 {
            var sent: [([UInt8], PeerAddress)] = []
            outbox.drain { bytes, address in sent.append((bytes.indices.map { bytes[$0] }, address))
            }
            for (query, address) in sent {
                member.byteCount += query.count + 28
                guard member.isOnline, let reply = answer(query, from: member.address, at: address),
                    member.repliesLeft != 0
                else { continue }
                member.repliesLeft? -= 1
                member.byteCount += reply.count + 28
                _ = member.core.receive(reply.span, from: address, at: now, into: &outbox)
            }
        }
        precondition(member.core.nextDeadline > now, "a timer does not advance")
    }

    private func answer(_ bytes: [UInt8], from sender: PeerAddress, at address: PeerAddress)
        -> [UInt8]?
    {
        var rest = bytes[...]
        guard let index = nodes.firstIndex(where: { $0.address == address }), index % 3 > 0,
            let query = try? Bencode(from: &rest), let hash = query["a"]?["info_hash"]?.bytes
        else { return nil }
        let (key, id) = (address.compact + hash, nodes[index].id)
        if query["a"]?["token"]?.bytes == sender.compact, !impostors.contains(address) {
            stored[key, default: [:]][sender] = now + .minutes(30)
        }
        // Each node knows half of the others.
        let distance = { (node: MainlineNode) in [node.id[0] ^ hash[0], node.id[1] ^ hash[1]] }
        let known = nodes.filter { ($0.id[9] & id[10]).nonzeroBitCount % 2 == 0 }
            .map { ($0, distance($0)) }.sorted { $0.1.lexicographicallyPrecedes($1.1) }
        return Self.reply(
            to: query["t"]?.bytes ?? [], from: id, seeing: sender, nodes: known.prefix(8).map(\.0),
            peers: stored[key].map { $0.filter { $0.value > now }.keys.sorted() + falsePeers } ?? []
        )
    }

    static func reply(
        to transaction: [UInt8], from id: [UInt8], seeing sender: PeerAddress,
        nodes: [MainlineNode],
        peers: [PeerAddress]
    ) -> [UInt8] {
        let body = Bencode.dictionary([
            ("id", .bytes(id)), ("nodes", .bytes(nodes.flatMap { $0.id + $0.address.compact })),
            ("token", .bytes(sender.compact)), ("values", .list(peers.map { .bytes($0.compact) })),
        ])
        return Bencode.dictionary([
            ("ip", .bytes(sender.compact)), ("r", body), ("t", .bytes(transaction)),
            ("y", .bytes([0x72])),
        ]).encoded
    }
}

extension PeerAddress {
    fileprivate var compact: [UInt8] {
        let number = low << 16 | UInt64(port)
        return (0..<6).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }
}
