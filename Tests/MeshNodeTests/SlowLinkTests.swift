import Identity
import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Whole nodes behind slow, lossy or interrupted links, in virtual time.
struct SlowLinkTests {
    private let network = NodeNetwork(hiddenSize: 1_024)
    private let rowByteCount = 4_096

    /// Holders with these uplinks in kbit/s, and an entry. Paths have a round trip of 50 ms.
    private func mesh(
        uplinks: [Int], layers: Int = 2, lossPerMillion: Int = 0, roundTrip: Int = 50,
        queue: Interval = .milliseconds(400)
    ) -> (entry: Peer, holders: [Peer]) {
        network.link.latency = .microseconds(500 * roundTrip)
        var holders: [Peer] = []
        for (index, rate) in uplinks.enumerated() {
            let holder = network.add(
                UInt8(index + 1), meeting: holders.prefix(1).map(\.address), layers: layers)
            holder.uplink = SimulatedBottleneck(
                kilobitsPerSecond: rate, queue: queue, lossPerMillion: lossPerMillion)
            holders.append(holder)
            network.run(for: .seconds(5))
        }
        let entry = network.add(50, meeting: [holders[0].address])
        network.run(for: .seconds(45))
        return (entry, holders)
    }

    private func open(_ entry: Peer, _ load: RequestLoad = RequestLoad()) -> RequestID {
        let id = network.with(entry) {
            $0.openRequest(
                model: network.digest, positionLimit: 2_048, load: load, patience: .seconds(15),
                at: network.now, into: &$1)
        }
        network.run(for: .seconds(20)) { entry.opened[id] != nil || entry.failed[id] != nil }
        return id
    }

    /// Sends steps of these sizes as fast as the chain takes them, and checks the last row of each.
    @discardableResult
    private func run(_ id: RequestID, at entry: Peer, from start: Int = 0, steps sizes: [Int])
        -> Interval
    {
        var (random, position, expected) = (SeededRandom(seed: 3), start, [[UInt8]]())
        let startedAt = network.now
        entry.done = []
        for size in sizes {
            let rows = (0..<size * rowByteCount).map { _ in UInt8(random.below(256)) }
            network.run(for: .seconds(60)) {
                expected.count - entry.done.count < Limits.stepsInFlight
            }
            network.with(entry) {
                $0.step(
                    id, position: position, rowCount: size, resultCount: 1, rows: rows,
                    at: network.now, into: &$1)
            }
            expected.append(NodeNetwork.run(LayerRange(0, 4), Array(rows.suffix(rowByteCount))))
            position += size
        }
        network.run(for: .seconds(60)) { entry.done.count == sizes.count }
        let isRight = entry.done.map(\.rows) == expected
        #expect(isRight && entry.failed[id] == nil, "\(entry.done.count) results, \(entry.failed)")
        return network.now.since(startedAt)
    }

    /// Nothing passes in either direction, starting soon.
    private func interrupt(_ peer: Peer, for time: Interval) {
        network.schedule(after: .milliseconds(300)) { [network] in network.cut = [peer.address] }
        network.schedule(after: .milliseconds(300) + time) { [network] in network.cut = [] }
    }

    @Test(.slow, arguments: [(500, 0), (3_000, 0), (10_000, 20_000)])
    func `a slow stage is not taken for dead, and its link is filled`(rate: Int, loss: Int) {
        let (entry, holders) = mesh(
            uplinks: [rate, rate, rate, rate], lossPerMillion: loss, roundTrip: 100)
        let stepCount = rate / 50
        let time = run(open(entry), at: entry, steps: Array(repeating: 30, count: stepCount / 4))
        let floor = Interval.sending(stepCount / 4 * 30 * rowByteCount, at: rate * 125)
        #expect(time < floor * 13 / 10 + .seconds(1))
        #expect(holders.map(\.openCacheCount).reduce(0, +) == 2)
    }

    @Test(.slow, arguments: [0, 1, 2], [2, 20, 30])
    func `a request outlasts an outage of its only chain, or of its entry`(
        place: Int, seconds: Int
    ) {
        let (entry, holders) = mesh(uplinks: [10_000, 10_000], lossPerMillion: 5_000)
        let id = open(entry)
        interrupt((holders + [entry])[place], for: .seconds(seconds))
        let time = run(id, at: entry, steps: Array(repeating: 16, count: 20))
        // Two seconds of uploading, and a few for a new handshake between the stages.
        #expect(time > .seconds(seconds) && time < .seconds(seconds + 8))
        // No KV cache was rebuilt, and the user was told.
        #expect(holders.allSatisfy { $0.openCacheCount == 1 && $0.computeCount == 20 })
        #expect(seconds < 20 || entry.waiting[id] != nil)
        #expect(run(id, at: entry, from: 320, steps: [1]) < .milliseconds(400))
    }

    @Test(.slow)
    func `an entry that is offline keeps its stages although others could replace them`() {
        let (entry, holders) = mesh(uplinks: [10_000, 10_000, 10_000, 10_000])
        let id = open(entry)
        interrupt(entry, for: .seconds(20))
        run(id, at: entry, steps: Array(repeating: 16, count: 20))
        #expect(holders.map(\.openCacheCount).reduce(0, +) == 2)
    }

    @Test func `an only holder that never returns fails the request within a minute`() {
        let (entry, holders) = mesh(uplinks: [10_000], layers: 4)
        let id = open(entry)
        network.remove(holders[0])
        network.with(entry) {
            $0.step(
                id, position: 0, rowCount: 1, resultCount: 1,
                rows: [UInt8](repeating: 1, count: rowByteCount), at: network.now, into: &$1)
        }
        #expect(!network.run(for: .seconds(30)) { entry.failed[id] != nil })
        #expect(network.run(for: .seconds(30)) { entry.failed[id] != nil })
    }

    @Test func `on a LAN a killed stage is replaced in about half a second`() throws {
        let (entry, holders) = mesh(uplinks: [1_000_000, 1_000_000], layers: 4, roundTrip: 1)
        let id = open(entry)
        for position in 0..<5 { run(id, at: entry, from: position, steps: [1]) }
        network.remove(try #require(holders.first { $0.openCacheCount == 1 }))
        #expect(run(id, at: entry, from: 5, steps: [1]) < .milliseconds(600))
    }

    @Test func `holders measure their uplinks before any request`() throws {
        let (_, holders) = mesh(uplinks: [1_000, 3_000, 20_000])
        for (holder, rate) in zip(holders, [1_000, 3_000, 20_000]) {
            let claimed = try #require(holder.node.record.uplink).bytesPerSecond / 125
            #expect((rate * 6 / 10...rate * 12 / 10).contains(claimed))
        }
    }

    @Test(.slow, arguments: [[1_000, 1_000, 20_000, 20_000], [20_000, 20_000, 1_000, 1_000]])
    func `a long prompt avoids slow uplinks`(uplinks: [Int]) {
        let (entry, holders) = mesh(uplinks: uplinks)
        let id = open(entry, RequestLoad(promptTokenCount: 1_500, responseTokenCount: 100))
        let fast = zip(holders, uplinks).filter { $0.1 > 1_000 }.map(\.0.id)
        #expect(Set((entry.opened[id] ?? []).map(\.node)) == Set(fast))
        // About 250 ms of the slowest hop.
        let rowLimit = entry.node.stepRowLimit(of: id, at: network.now)
        #expect((48...200).contains(rowLimit))
    }

    @Test(.slow, arguments: [(1_000, 6...6), (20_000, 48...200)])
    func `steps grow when an uplink is faster than its record says`(
        rate: Int, rowLimit: ClosedRange<Int>
    ) {
        let (entry, holders) = mesh(uplinks: [1_000, 1_000])
        for holder in holders {
            holder.uplink = SimulatedBottleneck(kilobitsPerSecond: rate, queue: .milliseconds(400))
        }
        let id = open(entry)
        #expect(entry.node.stepRowLimit(of: id, at: network.now) == 6)
        run(id, at: entry, steps: Array(repeating: 6, count: 100))
        #expect(rowLimit.contains(entry.node.stepRowLimit(of: id, at: network.now)))
    }
}
