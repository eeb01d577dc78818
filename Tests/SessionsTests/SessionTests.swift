import Identity
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing

/// The behavior of established sessions, such as priorities, loss recovery and timeouts.
struct SessionTests {
    @Test func `an activation overtakes bulk that was queued before it`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        for index in 0..<8 {
            network.send([UInt8(index)] + network.noise(262_144), from: a, to: b, .bulk)
        }
        network.run(for: .milliseconds(30))
        network.send([99] + network.noise(16_384), from: a, to: b, .activation)
        network.run(for: .seconds(60)) { b.messages.contains { $0.bytes[0] == 99 } }
        let before = b.messages.filter { $0.bytes[0] != 99 }.count
        #expect(before <= 2, "\(before) bulk messages came first")
        network.run(for: .seconds(60)) { b.messages.count == 9 }
        #expect(b.messages.count == 9)
    }

    @Test func `one lost packet costs a round trip and not a timeout`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        var dataCount = 0
        network.filter = { flight in
            guard flight.from == a.address, flight.bytes.count > 1_000 else { return true }
            dataCount += 1
            return dataCount != 4
        }
        let start = network.now
        network.send(network.noise(9_000), from: a, to: b, .activation)
        network.run(for: .seconds(5)) { !b.messages.isEmpty }
        // Half a round trip to deliver, one more to detect and repair the loss, plus pacing.
        #expect(network.now.since(start) <= .milliseconds(30))
        #expect(a.core.counters.packetsLost == 1)
        #expect(a.core.counters.probes == 0)
    }

    @Test func `a lost tail is repaired by a probe`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        var dropped = 0
        network.filter = { flight in
            guard flight.from == a.address, dropped < 1 else { return true }
            dropped += 1
            return false
        }
        let start = network.now
        network.send([5], from: a, to: b, .activation)
        network.run(for: .seconds(5)) { !b.messages.isEmpty }
        #expect(b.messages.map(\.bytes) == [[5]])
        #expect(network.now.since(start) <= .milliseconds(80))
        #expect(a.core.counters.probes >= 1)
    }

    @Test func `a lost peer is noticed within the loss timeout`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        network.filter = { $0.to != b.address }
        let start = network.now
        network.send([1], from: a, to: b)
        network.run(for: .seconds(10)) { !a.closed.isEmpty }
        #expect(a.closed.map(\.1) == [.timeout])
        #expect(network.now.since(start) <= .milliseconds(3_100))
        #expect(network.now.since(start) >= .milliseconds(2_900))
    }

    @Test func `a silent session ends on both sides after its idle time`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(170))
        #expect(a.closed.isEmpty && b.closed.isEmpty)
        network.run(for: .seconds(15))
        #expect(a.closed.map(\.1) == [.idle] && b.closed.map(\.1) == [.idle])
        #expect(a.undelivered.isEmpty && b.undelivered.isEmpty)
        #expect(a.core.nextDeadline == .never)
    }

    @Test(arguments: [CloseReason.idle, .evicted])
    func `a message that crosses the peer's close is reported as lost`(reason: CloseReason) {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        network.with(b) { $0.close(a.id, reason: reason, at: network.now, into: &$1) }
        #expect(network.send([1], from: a, to: b, .activation) == .accepted)
        network.run(for: .seconds(1))
        #expect(b.messages.isEmpty && a.closed.map(\.1) == [reason])
        #expect(a.undelivered == [b.id])
    }

    @Test func `goodbye reaches the peer`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.with(a) { $0.closeAll(at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        #expect(b.closed.map(\.1) == [.left])
        #expect(a.closed.isEmpty && a.core.isKnown(b.id) == false)
    }

    @Test func `a captured packet is worth nothing the second time`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = (network.add(1), network.add(2))
        var captured: [SessionNetwork.Packet] = []
        network.filter = { flight in
            captured.append(flight)
            return true
        }
        network.connect(a, to: b)
        for index in 0..<20 { network.send([UInt8(index)], from: a, to: b) }
        network.run(for: .seconds(1))
        network.filter = { _ in true }
        #expect(b.messages.count == 20)
        let replayed = captured.filter { $0.to == b.address }
        for flight in replayed { network.send(flight.bytes, from: flight.from, to: flight.to) }
        network.run(for: .seconds(1))
        #expect(b.messages.count == 20)
        #expect(b.established == [a.id] && b.closed.isEmpty)
        #expect(b.core.counters.droppedReplayed == UInt64(replayed.count))
        // A replay from another address does not even start path validation.
        let thief = PeerAddress(10, 7, 7, 7, port: 7)
        for flight in replayed { network.send(flight.bytes, from: thief, to: flight.to) }
        network.run(for: .seconds(1))
        #expect(b.core.address(of: a.id) == a.address)
    }

    @Test func `a peer that moves is followed once it answers there`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        a.address = PeerAddress(10, 6, 6, 6, port: 4_001)
        network.send([1], from: a, to: b)
        network.run(for: .seconds(2))
        #expect(b.messages.count == 1)
        #expect(b.core.address(of: a.id) == a.address)
        #expect(b.core.counters.pathsChanged == 1)
        #expect(a.observed.last == a.address)
        network.send([2], from: b, to: a)
        network.run(for: .seconds(1))
        #expect(a.messages.map(\.bytes) == [[2]])
    }

    @Test func `a session migrates to another address only if the peer answers there`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        let (unused, cable) = (PeerAddress(10, 7, 7, 7, port: 1), PeerAddress(10, 8, 8, 8, port: 1))
        b.core.migrate(a.id, to: unused, at: network.now)
        network.run(for: .seconds(6))
        #expect(b.core.address(of: a.id) == a.address)
        a.address = cable
        b.core.migrate(a.id, to: cable, at: network.now)
        network.run(for: .milliseconds(200))
        #expect(b.core.address(of: a.id) == cable)
    }

    @Test func `a forged source address moves nothing`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        network.run(for: .seconds(1))
        let victim = PeerAddress(10, 5, 5, 5, port: 53)
        var sentToVictim = 0
        var forwards = true
        network.filter = { flight in
            if flight.to == victim { sentToVictim += flight.bytes.count }
            guard forwards, flight.from == a.address else { return true }
            forwards = false
            network.send(flight.bytes, from: victim, to: flight.to)
            return false
        }
        network.send(network.noise(900), from: a, to: b)
        network.run(for: .seconds(3))
        for _ in 0..<10 { network.send(network.noise(5_000), from: b, to: a) }
        network.run(for: .seconds(3))
        #expect(b.core.address(of: a.id) == a.address)
        #expect(a.messages.count == 10)
        #expect(sentToVictim > 0 && sentToVictim <= 900)
    }

    @Test(.slow) func `keys are renewed under traffic and nothing is lost`() {
        let network = SessionNetwork(seed: 1)
        network.link = SimulatedLink(
            latency: .milliseconds(5), jitter: .milliseconds(5), lossPerMillion: 20_000)
        let (a, b) = network.pair()
        var sent = 0
        for _ in 0..<400 {
            network.send([1] + network.noise(20_000), from: a, to: b, .bulk)
            network.send([2] + network.noise(20_000), from: b, to: a, .bulk)
            sent += 1
            network.run(for: .seconds(1))
        }
        network.run(for: .seconds(5))
        #expect(a.messages.count == sent && b.messages.count == sent)
        #expect(a.core.counters.rekeys >= 3 && b.core.counters.rekeys >= 3)
        #expect(a.established.count == 1 && b.established.count == 1)
        #expect(a.closed.isEmpty && b.closed.isEmpty)
    }

    @Test func `the probe timer advances while expired keys allow no packet`() throws {
        let network = SessionNetwork(seed: 1)
        network.areSessionsNeeded = true
        let (a, b) = network.pair()
        network.run(for: .seconds(100))
        for _ in 0..<24 { network.send(network.noise(100_000), from: a, to: b, .bulk) }
        network.run(for: .seconds(5))
        // Timers are fired by hand from here on, so that a stuck one cannot hang the test.
        (a.isUp, b.isUp) = (false, false)
        network.run(for: .seconds(73))
        network.send([7], from: a, to: b)
        network.run(for: .seconds(3))
        let probeCount = a.core.counters.probes
        for _ in 0..<4 {
            network.fire(a)
            try #require(a.core.nextDeadline > network.now)
            network.run(for: a.core.nextDeadline.since(network.now))
        }
        #expect(a.core.counters.probes >= probeCount + 2)
        (a.isUp, b.isUp) = (true, true)
        network.run(for: .seconds(3))
        #expect(b.messages.last?.bytes == [7] && a.closed.isEmpty)
    }

    @Test func `a quiet session keeps its keys`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        for index in 0..<60 {
            network.send([UInt8(index)], from: a, to: b)
            network.run(for: .seconds(10))
        }
        #expect(b.messages.count == 60)
        #expect(a.core.counters.rekeys == 0 && b.core.counters.rekeys == 0)
    }

    @Test func `a changed record travels with the next packet`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        let changed = NodeRecord(keys: a.keys, sequence: 9, addresses: [a.address])
        network.with(a) { core, _ in core.update(record: changed) }
        network.send([1], from: a, to: b)
        network.run(for: .seconds(1))
        #expect(b.changed == [changed])
        #expect(b.core.record(of: a.id) == changed)
    }

    @Test func `text crosses compressed and activations as they are`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        let text = Array(String(repeating: "the same words again and again ", count: 500).utf8)
        let before = a.core.counters.bytesSent
        network.send(text, from: a, to: b)
        network.run(for: .seconds(1))
        #expect(b.messages.map(\.bytes) == [text])
        #expect(a.core.counters.bytesSent - before < 1_000)
        network.send(text, from: a, to: b, .activation)
        network.run(for: .seconds(1))
        #expect(b.messages.count == 2 && b.messages[1].bytes == text)
        #expect(a.core.counters.messagesCompressed == 1)
    }

    @Test func `what does not fit is refused and not lost silently`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        let tooLong = [UInt8](repeating: 1, count: Limits.messageByteCount + 1)
        #expect(network.send(tooLong, from: a, to: b) == .tooLong)
        #expect(network.send([], from: a, to: b) == .tooLong)
        network.filter = { $0.from != b.address }
        let big = network.noise(Limits.messageByteCount)
        var verdicts: [SendVerdict] = []
        for _ in 0..<5 { verdicts.append(network.send(big, from: a, to: b, .bulk)) }
        #expect(verdicts == [.accepted, .accepted, .accepted, .accepted, .full])
    }

    @Test func `at the limit the session unused for longest gives way`() {
        let network = SessionNetwork(seed: 1)
        var settings = network.settings()
        settings.sessionCount = 3
        let hub = network.add(1, settings: settings)
        let others = (2..<6).map { network.add(UInt64($0)) }
        for other in others.prefix(3) {
            network.connect(other, to: hub)
            network.run(for: .seconds(1))
        }
        network.send([1], from: others[0], to: hub)
        network.run(for: .seconds(1))
        network.connect(others[3], to: hub)
        network.run(for: .seconds(1))
        #expect(hub.closed.map(\.0) == [others[1].id] && hub.closed.map(\.1) == [.evicted])
        #expect(others[1].closed.map(\.1) == [.evicted])
        #expect(hub.core.establishedPeers.count == 3)
        #expect(others[3].established == [hub.id])
    }

    @Test func `a small outbox delays packets and loses none`() {
        let network = SessionNetwork(seed: 1)
        network.outbox = Outbox(capacity: 3)
        let (a, b) = network.pair()
        let message = network.noise(300_000)
        network.send(message, from: a, to: b, .bulk)
        #expect(network.run(for: .seconds(60)) { !b.messages.isEmpty })
        #expect(b.messages.map(\.bytes) == [message])
    }
}
