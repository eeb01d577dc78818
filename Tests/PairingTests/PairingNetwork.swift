import Identity
import Pairing
import Primitives
import Testing

/// Inviters and joiners on a network in virtual time, which loses, repeats, delays and damages
/// datagrams.
struct PairingNetwork {
    struct Packet {
        var bytes: [UInt8]
        var source: PeerAddress
        var target: PeerAddress
        var arrival = Instant.origin
    }

    static let swarm = SwarmKey(name: "home")
    static let payload = Array("the long code".utf8)

    static func inviter(_ index: Int) -> PeerAddress {
        PeerAddress(192, 168, 1, UInt8(10 + index), port: 7777)
    }

    var inviters = [PairingInviter(), PairingInviter()]
    var now = Instant.origin + .seconds(100)
    var random: SeededRandom
    /// The chance of each kind of fault, in percent.
    var (loss, duplication, damage) = (0, 0, 0)
    var delay = Interval.milliseconds(2)
    /// Everything that was sent, as an eavesdropper would record it.
    private(set) var recording: [Packet] = []
    private var inFlight: [Packet] = []
    private var nextPort: UInt16 = 40_000

    init(seed: UInt64 = 1) { random = SeededRandom(seed: seed) }

    mutating func offer(
        on index: Int = 0, seed: Bytes32? = nil, listedAs id: NodeID = NodeID(.zero)
    )
        throws -> ShortCode
    {
        let seed = seed ?? Bytes32(random: &random)
        let code = inviters[index].offer(
            Self.payload, listedAs: id, in: Self.swarm, seed: seed, at: now)
        return try #require(code)
    }

    mutating func join(_ code: ShortCode, requiring swarm: SwarmKey? = nil) -> PairingJoiner
        .Outcome?
    {
        join([code], requiring: swarm)[0]
    }

    /// Runs a joiner for each code at the same time, until all have finished and the network is
    /// empty.
    mutating func join(_ codes: [ShortCode], requiring swarm: SwarmKey? = nil)
        -> [PairingJoiner.Outcome?]
    {
        let addresses = codes.indices.map {
            PeerAddress(192, 168, 1, 3, port: nextPort + UInt16($0))
        }
        nextPort += UInt16(codes.count)
        var joiners = codes.map { code in
            PairingJoiner(
                code, candidates: inviters.indices.map(Self.inviter), requiredSwarm: swarm,
                seed: Bytes32(random: &random), at: now)
        }
        while let next = (joiners.map(\.nextDeadline) + inFlight.map(\.arrival)).min(),
            next != .never
        {
            now = max(now, next)
            let due = inFlight.filter { [now] in $0.arrival <= now }
            inFlight.removeAll { [now] in $0.arrival <= now }
            for packet in due {
                if let index = addresses.firstIndex(of: packet.target) {
                    joiners[index].receive(packet.bytes, from: packet.source, at: now)
                } else if let response = deliver(packet) {
                    send(Packet(bytes: response, source: packet.target, target: packet.source))
                }
            }
            for index in joiners.indices {
                for datagram in joiners[index].fire(at: now) {
                    send(
                        Packet(
                            bytes: datagram.bytes, source: addresses[index], target: datagram.target
                        ))
                }
            }
        }
        return joiners.map(\.outcome)
    }

    /// Gives an inviter a packet, and returns its response.
    mutating func deliver(_ packet: Packet, isOnLink: Bool = false) -> [UInt8]? {
        guard let index = inviters.indices.first(where: { Self.inviter($0) == packet.target })
        else { return nil }
        return inviters[index].receive(
            packet.bytes, from: packet.source, isOnLink: isOnLink, at: now)
    }

    /// The first recorded packet of a kind.
    func recorded(kind: UInt8) throws -> Packet {
        try #require(recording.first { $0.bytes[0] == kind })
    }

    mutating func damaged(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        switch random.below(4) {
        case 0: bytes.removeLast(1 + random.below(bytes.count))
        case 1: bytes.append(UInt8(random.below(256)))
        default: bytes[random.below(bytes.count)] ^= 1 << random.below(8)
        }
        return bytes
    }

    private mutating func send(_ packet: Packet) {
        recording.append(packet)
        for _ in 0..<(random.below(100) < duplication ? 3 : 1) where random.below(100) >= loss {
            var copy = packet
            copy.arrival = now + random.interval(.milliseconds(1), delay)
            if random.below(100) < damage { copy.bytes = damaged(copy.bytes) }
            inFlight.append(copy)
        }
    }
}

extension ShortCode {
    /// The code with another last digit.
    func mistyped(by offset: Int = 1) throws -> ShortCode {
        let last = try #require(description.last?.wholeNumberValue)
        return try #require(ShortCode(in: description.dropLast() + "\((last + offset) % 10)"))
    }
}
