import Foundation
import Identity
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing

/// A lost packet of a token's activations is rebuilt without a round trip.
struct ParityTests {
    private let network = SessionNetwork(seed: 5)

    /// Sends an urgent message, and returns how long it took to arrive intact.
    private func time(_ byteCount: Int, from sender: Node, to receiver: Node) -> Interval {
        let (message, start) = (network.noise(byteCount), network.now)
        network.with(sender) {
            _ = $0.send(
                message, to: receiver.id, priority: .activation, isUrgent: true, at: start,
                into: &$1)
        }
        network.run(for: .seconds(5)) { !receiver.messages.isEmpty }
        let time = network.now.since(start)
        #expect(exchange(&receiver.messages, with: []).map(\.bytes) == [message])
        network.run(for: ms(300))
        return time
    }

    /// The number of messages, out of 400, that needed a retransmission.
    private func lateCount(_ byteCount: Int, peer flags: RecordFlags) -> Int {
        let (sender, receivers) = network.home(behind: .lossy, flags: flags)
        let times = (0..<420).map { _ in time(byteCount, from: sender, to: receivers[0]) }
        return times.dropFirst(20).count { $0 > AccessLink.lossy.roundTrip }
    }

    @Test(.slow) func `at 2 % loss few tokens wait for a retransmission`() {
        // 15 packets: one is lost in 26 % of the messages, and two of the 16 in 4 %.
        let count = lateCount(16_384, peer: [.linkAware])
        show("\(count) of 400 tokens were late")
        #expect(count < 30)
    }

    @Test(.slow) func `a peer without the extensions gets no parity`() {
        #expect(lateCount(16_384, peer: []) > 70)
        #expect(network.nodes[0].core.counters.parityPacketsSent == 0)
    }

    @Test func `a path without loss gets no parity`() {
        let (sender, receivers) = network.home(behind: .dsl)
        for _ in 0..<20 { _ = time(16_384, from: sender, to: receivers[0]) }
        #expect(sender.core.counters.parityPacketsSent == 0)
    }

    @Test(.slow) func `messages of any length arrive intact under heavy loss`() {
        var link = AccessLink.cable
        link.lossPerMillion = 60_000
        let (sender, receivers) = network.home(behind: link)
        for _ in 0..<300 {
            let limit = [1_200, 5_000, 100_000][network.random.below(3)]
            _ = time(1 + network.random.below(limit), from: sender, to: receivers[0])
        }
        #expect(receivers[0].core.counters.packetsRecovered > 40)
    }

    @Test func `frames of another implementation rebuild its message`() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../Vectors/parity.json")
        let vectors = try JSONDecoder().decode([String: String].self, from: Data(contentsOf: file))
            .compactMapValues { bytes(hexadecimal: $0) }
        let node = network.add(1)
        let peer = SeededIdentity(2, at: .numbered(2), flags: [.linkAware], suite: .sodium)
        var raw = RawSession(keys: peer.keys, record: peer.record, swarm: network.swarm, seed: 1)
        func give(_ packet: [UInt8]?) throws -> [[UInt8]] {
            let packet = try #require(packet)
            node.core.receive(
                packet.span, from: peer.address, at: network.now, into: &network.outbox)
            node.drainEvents()
            var replies: [[UInt8]] = []
            network.outbox.drain { bytes, _ in replies.append(bytes.indices.map { bytes[$0] }) }
            return replies
        }
        let response = try give(raw.initiation(to: node.record, counter: 1, continued: 0))
        let isAnswered = raw.takeResponse(try #require(response.first))
        #expect(isAnswered)
        _ = try give(raw.packet(try #require(vectors["firstFragment"]), counter: 0))
        _ = try give(raw.packet(try #require(vectors["lastFragment"]), counter: 2))
        #expect(node.messages.isEmpty)
        network.now = network.now + ms(3)
        _ = try give(raw.packet(try #require(vectors["parity"]), counter: 3))
        #expect(node.messages.map(\.bytes) == [vectors["message"]])
        let replies = try give(raw.packet([1], counter: 4))
        let reply = try #require(replies.first)
        #expect(raw.open(reply)?.frames == vectors["timedAck"])
    }
}
