import Identity
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing

/// Amplification limits: an address that has not been validated gets only a few small packets.
struct AddressProofTests {
    private let network = SessionNetwork(seed: 41)
    private let victim = PeerAddress(10, 5, 5, 5, port: 53)

    /// A node's output: the bytes sent to the victim, and the packets.
    private struct Sent {
        var victimByteCount = 0
        var packets: [(bytes: [UInt8], to: PeerAddress)] = []
    }

    private func stranger(_ addresses: [PeerAddress]) -> RawSession {
        let keys = NodeKeys.seeded(900, suite: .sodium)
        let record = NodeRecord(keys: keys, sequence: 1, addresses: addresses)
        return RawSession(keys: keys, record: record, swarm: network.swarm, seed: 1)
    }

    private func take(_ sent: inout Sent) {
        sent.packets = []
        network.outbox.drain { bytes, target in
            if target == victim { sent.victimByteCount += bytes.count }
            sent.packets.append((bytes.indices.map { bytes[$0] }, target))
        }
    }

    /// With an `addressCount` of 1, the peer is dialed at its real address and replies with a
    /// spoofed source. With 2, its record also lists the victim, so the second attempt goes there
    /// too.
    @Test(.slow, arguments: [1, 2], [false, true])
    func `a response with a forged source brings no flood there`(
        addressCount: Int, acknowledges: Bool
    ) throws {
        let node = network.add(1)
        let own = PeerAddress(10, 9, 9, 9, port: 9)
        var peer = stranger(Array([own, victim].prefix(addressCount)))
        var sent = Sent()
        node.core.connect(to: peer.record, address: nil, at: network.now, into: &network.outbox)
        if addressCount == 2 {
            network.outbox.drain { _, _ in }
            network.now = node.core.nextDeadline
            node.core.fire(at: network.now, into: &network.outbox)
        }
        for _ in 0..<4 {
            _ = node.core.send(
                network.noise(1 << 20), to: peer.keys.id, priority: .bulk, at: network.now,
                into: &network.outbox)
        }
        take(&sent)
        sent.victimByteCount = 0
        let initiation = try #require(sent.packets.first).bytes
        let answer = peer.response(to: initiation, from: node.address, continues: false)
        let response = try #require(answer)
        node.core.receive(response.span, from: victim, at: network.now, into: &network.outbox)
        #expect(node.core.isEstablished(peer.keys.id) == true)
        take(&sent)
        for number in 0..<UInt64(400) {
            network.now = network.now + .milliseconds(5)
            // The peer guesses how many packets were sent, adding one with each of its own.
            var frames = ByteWriter()
            frames.write(UInt8(2))
            for field in [number, 0, 1, number] { frames.writeVarint(field) }
            if acknowledges, let packet = peer.packet(frames.bytes, counter: number) {
                node.core.receive(packet.span, from: victim, at: network.now, into: &network.outbox)
            }
            node.core.fire(at: network.now, into: &network.outbox)
            take(&sent)
        }
        #expect(sent.victimByteCount > 0 && sent.victimByteCount <= 250)
    }

    @Test func `a cookie is answered only to where the initiation went`() {
        var settings = network.settings()
        settings.handshakesBeforeCookies = 0
        let (node, server) = (network.add(1), network.add(2, settings: settings))
        var sentToVictim = 0
        network.filter = { [victim] packet in
            if packet.to == victim { sentToVictim += 1 }
            if packet.bytes[0] == 3 { packet.from = victim }
            return true
        }
        network.connect(node, to: server)
        network.run(for: .milliseconds(100))
        #expect(node.core.counters.cookiesReceived == 1 && sentToVictim == 0)
        #expect(node.established == [server.id])
    }

    /// All of the peer's packets come from an address other than the dialed one.
    @Test(arguments: [false, true])
    func `a peer that answers from another of its addresses is followed there`(
        isFirstTryLost: Bool
    ) {
        let (node, peer) = (network.add(1), network.add(2))
        let other = PeerAddress(10, 6, 6, 6, port: 4_001)
        var isFirst = isFirstTryLost
        network.filter = { packet in
            if packet.from == peer.address { packet.from = other }
            if packet.to == other { packet.to = peer.address }
            defer { isFirst = false }
            return !isFirst
        }
        let called = PeerAddress(10, 6, 6, 7, port: 1)
        let record = NodeRecord(
            keys: peer.keys, sequence: 1,
            addresses: isFirstTryLost ? [called, peer.address] : [peer.address])
        network.with(node) { $0.connect(to: record, address: nil, at: network.now, into: &$1) }
        let message = network.noise(100_000)
        network.send(message, from: node, to: peer)
        network.run(for: .seconds(2))
        #expect(node.core.address(of: peer.id) == other)
        #expect(peer.messages.map(\.bytes) == [message])
        #expect(node.closed.isEmpty && peer.closed.isEmpty)
    }

    /// A lossless session whose peer acknowledges either received packets or, blindly, every
    /// number.
    @Test(arguments: [false, true])
    func `who acknowledges a number that was left out loses the session`(isBlind: Bool) throws {
        let node = network.add(1)
        let own = PeerAddress(10, 9, 9, 9, port: 9)
        var peer = stranger([own])
        let first = peer.initiation(to: node.record, counter: 1, continued: 0)
        let initiation = try #require(first)
        var sent = Sent()
        node.core.receive(initiation.span, from: own, at: network.now, into: &network.outbox)
        take(&sent)
        let isAnswered = peer.takeResponse(try #require(sent.packets.first).bytes)
        #expect(isAnswered)
        var (counter, seen, largest) = (UInt64(0), 0, UInt64(0))
        var frames: [UInt8] = [1]
        while seen < 200, node.closed.isEmpty {
            let packet = try #require(peer.packet(frames, counter: counter))
            counter += 1
            network.now = network.now + .milliseconds(1)
            node.core.receive(packet.span, from: own, at: network.now, into: &network.outbox)
            _ = node.core.send(
                [7], to: peer.keys.id, priority: .control, at: network.now, into: &network.outbox)
            take(&sent)
            node.drainEvents()
            var writer = ByteWriter()
            for (number, _) in sent.packets.compactMap({ peer.open($0.bytes) }) {
                (seen, largest) = (seen + 1, max(largest, number))
                writer.write(UInt8(2))
                for field in [number, 0, 1, isBlind ? number : 0] { writer.writeVarint(field) }
            }
            frames = writer.bytes + [1]
        }
        #expect(node.closed.map(\.1) == (isBlind ? [.protocolViolation] : []))
        #expect(isBlind || largest >= UInt64(seen))
        #expect(node.core.counters.packetsLost == 0)
    }
}
