import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing

/// Reliable message delivery over a session.
struct MessageTests {
    @Test func `two strangers shake hands and both hear of it once`() {
        let network = SessionNetwork(seed: 1)
        let (a, b) = network.pair()
        #expect(a.established == [b.id])
        #expect(b.established == [a.id])
        #expect(a.observed == [a.address])
        network.run(for: .seconds(1))
        #expect(b.observed == [b.address])
        #expect(a.core.roundTrip(to: b.id).map { $0 >= .milliseconds(10) } == true)
        #expect(a.core.record(of: b.id) == b.record)
        #expect(b.core.record(of: a.id) == a.record)
        #expect(a.core.address(of: b.id) == b.address)
        #expect(a.core.establishedPeers == [b.id])
    }

    @Test(.slow, arguments: [1, 63, 1_100, 1_152, 1_200, 65_536, Limits.messageByteCount])
    func `a message of any allowed size arrives whole`(byteCount: Int) {
        let network = SessionNetwork(seed: 2)
        let (a, b) = network.pair()
        let message = network.noise(byteCount)
        #expect(network.send(message, from: a, to: b, .bulk) == .accepted)
        #expect(network.run(for: .seconds(60)) { !b.messages.isEmpty })
        #expect(b.messages.map(\.bytes) == [message])
        #expect(b.messages.map(\.from) == [a.id])
    }

    @Test(.slow) func `messages cross rough weather whole and exactly once`() {
        for seed in UInt64(1)...10 {
            let network = SessionNetwork(seed: seed)
            network.link = SimulatedLink(
                latency: .milliseconds(10), jitter: .milliseconds(10), lossPerMillion: 50_000,
                duplicationPerMillion: 50_000, corruptionPerMillion: 20_000)
            let (a, b) = (network.add(1), network.add(2))
            network.connect(a, to: b)
            var sent: [[UInt8]] = []
            for index in 0..<60 {
                let size = [20, 300, 5_000, 70_000][index % 4]
                let message = [UInt8(index)] + network.noise(size)
                sent.append(message)
                let verdict = network.send(
                    message, from: a, to: b, Priority.allCases[index % 3])
                #expect(verdict == .accepted)
            }
            let arrived = network.run(for: .seconds(120)) { b.messages.count == 60 }
            #expect(arrived, "seed \(seed): \(b.messages.count) of 60")
            network.run(for: .seconds(5))
            let got = b.messages.map(\.bytes).sorted { $0[0] < $1[0] }
            #expect(got == sent, "seed \(seed)")
            #expect(a.closed.isEmpty && b.closed.isEmpty)
        }
    }
}
