import Identity
import Pairing
import Primitives
import TestVectors
import Testing

struct PairingTests {
    private let granted = PairingJoiner.Outcome.granted(
        PairingNetwork.payload, from: PairingNetwork.inviter(0))

    @Test func `an exchange has the bytes of another implementation`() throws {
        let vectors = try ByteVectors("pairing.json")
        let (address, source) = (
            PairingNetwork.inviter(0), PeerAddress(192, 168, 1, 3, port: 40_000)
        )
        var inviter = PairingInviter()
        let offered = inviter.offer(
            try vectors["payload"], listedAs: NodeID(.zero), in: PairingNetwork.swarm,
            seed: try vectors.raw("inviterSeed"), at: .origin)
        let code = try #require(offered)
        #expect(try code == ShortCode(in: String(decoding: vectors["digits"], as: UTF8.self)))
        for (packet, response) in [
            ("request", "offer"), ("proof", "grant"), ("request", "refusal"),
        ] {
            let bytes = inviter.receive(
                try vectors[packet], from: source, isOnLink: true, at: .origin)
            #expect(try bytes == vectors[response], "\(response)")
        }
        var joiner = PairingJoiner(
            code, candidates: [address], requiredSwarm: nil, seed: try vectors.raw("joinerSeed"),
            at: .origin)
        #expect(try joiner.fire(at: .origin).map(\.bytes) == [vectors["request"]])
        joiner.receive(try vectors["offer"], from: address, at: .origin)
        let later = Instant.origin + .seconds(1)
        #expect(try joiner.fire(at: later).map(\.bytes) == [vectors["proof"]])
        joiner.receive(try vectors["grant"], from: address, at: later)
        #expect(try joiner.outcome == .granted(vectors["payload"], from: address))
    }

    @Test func `a code admits one computer, and leaves a neighbor's alone`() throws {
        var network = PairingNetwork()
        let (code, neighbors) = (try network.offer(), try network.offer(on: 1))
        #expect(network.join(code) == granted)
        #expect(network.join(code) == .refused(.used))
        #expect(!network.recording.contains { $0.source == PairingNetwork.inviter(1) })
        #expect(!network.recording.contains { $0.bytes.contains(PairingNetwork.payload) })
        #expect(
            network.join(neighbors)
                == .granted(PairingNetwork.payload, from: PairingNetwork.inviter(1)))
    }

    @Test func `two computers that claim a selector are both left untried`() throws {
        var network = PairingNetwork()
        // These seeds give the same selector, but different offers.
        var seeds: [UInt16: Bytes32] = [:]
        while true {
            var scratch = PairingNetwork()
            let seed = Bytes32(random: &network.random)
            guard let twin = seeds.updateValue(seed, forKey: try scratch.offer(seed: seed).selector)
            else { continue }
            _ = try network.offer(on: 1, seed: twin)
            let code = try network.offer(seed: seed)
            #expect(network.join(code) == .contested)
            #expect(!network.recording.contains { $0.bytes[0] == 10 })
            return
        }
    }

    @Test func `one computer with two addresses is no rival of itself`() throws {
        var network = PairingNetwork()
        let code = try network.offer()
        network.inviters[1] = network.inviters[0]
        _ = network.join(code)
        #expect(network.inviters.map(\.counters.granted).sorted() == [0, 1])
    }

    @Test func `a code lasts ten minutes, after which its node is silent`() throws {
        var network = PairingNetwork()
        let (first, second) = (try network.offer(), try network.offer())
        network.now = network.now + .seconds(595)
        #expect(network.join(first) == granted)
        network.now = network.now + .seconds(5)
        #expect(network.join([first, second]) == [.notFound, .notFound])
        #expect(network.inviters[0].isEmpty)
    }

    @Test func `revoking a listed code ends its offer only`() throws {
        var network = PairingNetwork()
        let id = NodeID(Bytes32(random: &network.random))
        let (revoked, other) = (try network.offer(listedAs: id), try network.offer())
        #expect(network.inviters[0].listedCode(of: revoked) == id)
        #expect(try network.inviters[0].listedCode(of: revoked.mistyped()) == nil)
        network.inviters[0].withdraw { $0 == id }
        #expect(network.join([revoked, other]) == [.refused(.withdrawn), granted])
    }

    @Test func `a computer that is bound to another fleet does not use up the code`() throws {
        var network = PairingNetwork()
        let code = try network.offer()
        #expect(network.join(code, requiring: SwarmKey(name: "other")) == .otherSwarm)
        #expect(network.join(code, requiring: PairingNetwork.swarm) == granted)
    }

    @Test func `a full table refuses an offer until one has ended`() throws {
        var network = PairingNetwork()
        let codes = try (0..<Limits.pairingOfferCount).map { _ in try network.offer() }
        func isTaken(byteCount: Int) -> Bool {
            let payload = [UInt8](repeating: 0, count: byteCount)
            return network.inviters[0].offer(
                payload, listedAs: NodeID(.zero), in: PairingNetwork.swarm, seed: .zero,
                at: network.now) != nil
        }
        #expect(!isTaken(byteCount: 1))
        #expect(network.join(codes[5]) == granted)
        #expect(!isTaken(byteCount: Limits.pairingPayloadByteCount + 1))
        #expect(isTaken(byteCount: Limits.pairingPayloadByteCount))
        #expect(network.join([codes[5], codes[0]]) == [.notFound, granted])
    }

    // MARK: faults

    private func roughNetwork(seed: UInt64) -> PairingNetwork {
        var network = PairingNetwork(seed: seed)
        (network.loss, network.duplication, network.delay) = (20, 40, .milliseconds(700))
        return network
    }

    @Test(arguments: UInt64(1)...20)
    func `loss, repetition and reordering cost neither a try nor the code`(seed: UInt64) throws {
        var network = roughNetwork(seed: seed)
        let code = try network.offer()
        for offset in 1...2 {
            #expect(try network.join(code.mistyped(by: offset)) == .refused(.wrong))
        }
        let outcomes = network.join([code, code])
        #expect(outcomes.contains(granted) && outcomes.contains(.refused(.used)))
        #expect(network.inviters[0].counters.wrongGuesses == 2)
    }

    @Test(arguments: UInt64(1)...20)
    func `only three guesses are tested, however many come at once`(seed: UInt64) throws {
        var network = roughNetwork(seed: seed)
        let code = try network.offer()
        let outcomes = network.join(try (1...6).map { try code.mistyped(by: $0) })
        #expect(outcomes.allSatisfy { $0 == .refused(.wrong) || $0 == .refused(.locked) })
        #expect(network.inviters[0].counters.wrongGuesses == 3)
        #expect(network.join(code) == .refused(.locked))
    }

    @Test(arguments: UInt64(1)...50)
    func `damage never yields another payload or a second proof`(seed: UInt64) throws {
        var network = roughNetwork(seed: seed)
        network.damage = 30
        let outcome = network.join(try network.offer())
        if case .granted = outcome { #expect(outcome == granted) }
        #expect(Set(network.recording.map(\.bytes).filter { $0[0] == 10 }).count <= 1)
    }

    @Test func `a cookie is good for one guess`() throws {
        let vectors = try ByteVectors("pairing.json")
        var network = PairingNetwork()
        _ = try network.offer(seed: vectors.raw("inviterSeed"))
        let right = PairingNetwork.Packet(
            bytes: try vectors["proof"], source: PeerAddress(192, 168, 1, 3, port: 40_000),
            target: PairingNetwork.inviter(0))
        var wrong = right
        wrong.bytes[101] ^= 1
        let refusal = network.deliver(wrong)
        #expect(refusal?.last == PairingRefusal.wrong.rawValue)
        #expect(network.deliver(right) == refusal)
    }

    @Test func `a recorded proof is useless from another address or for another offer`() throws {
        var network = PairingNetwork()
        let code = try network.offer()
        let untouched = network.inviters[0]
        #expect(network.join(code) == granted)
        var proof = try network.recorded(kind: 10)
        let source = proof.source
        proof.source.port += 1
        #expect(network.deliver(proof)?.last == PairingRefusal.used.rawValue)
        network.inviters[0] = untouched
        #expect(network.deliver(proof) == nil)
        let next = try network.offer()
        proof.source = source
        proof.bytes[20...21] = [UInt8(next.selector & 0xFF), UInt8(next.selector >> 8)]
        #expect(network.deliver(proof) == nil)
        #expect(network.inviters[0].counters.wrongGuesses == 0)
    }

    @Test func `only the local network gets responses, and at a limited rate`() throws {
        var network = PairingNetwork()
        let code = try network.offer()
        _ = network.join(try code.mistyped())
        var request = try network.recorded(kind: 8)
        request.source = PeerAddress(203, 0, 113, 9, port: 9)
        #expect(network.deliver(request) == nil)
        network.now = network.now + .seconds(5)
        #expect((0..<150).compactMap { _ in network.deliver(request, isOnLink: true) }.count == 100)
    }

    @Test func `a mutated packet from a stranger gets no longer response, and costs no try`() throws
    {
        var network = PairingNetwork()
        let code = try network.offer()
        _ = network.join(try code.mistyped())
        let corpus = network.recording.map(\.bytes)
        for _ in 0..<5_000 {
            let bytes = network.damaged(corpus[network.random.below(corpus.count)])
            if let packet = PairingPacket(decoding: bytes) { #expect(packet.encoded == bytes) }
            network.now = network.now + .milliseconds(10)
            let response = network.deliver(
                .init(
                    bytes: bytes, source: PeerAddress(10, 9, 9, 9, port: 9),
                    target: PairingNetwork.inviter(0)))
            #expect(response?.count ?? 0 <= bytes.count)
        }
        #expect(network.inviters[0].counters.wrongGuesses == 1)
        #expect(network.join(code) == granted)
    }
}
