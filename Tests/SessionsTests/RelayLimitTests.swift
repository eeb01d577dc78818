import Identity
import Primitives
import Sessions
import TestFigures
import Testing

/// Tests a relay that serves a whole swarm.
struct RelayLimitTests {
    private var relay = RelayedChannels()
    private var entropy = EntropyStream(seed: .zero)
    private var now = Instant.origin

    /// Opens a circuit from each of some peers to each of some others.
    private mutating func open(_ askers: Range<UInt64>, to peers: Range<UInt64>) -> [UInt32] {
        func id(_ number: UInt64) -> NodeID {
            NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0))
        }
        return askers.flatMap { asker in
            peers.compactMap {
                relay.open(id(asker), id($0), isBrief: false, entropy: &entropy, at: now)?.0
            }
        }
    }

    @Test mutating func `busy circuits share the rate limit, and quiet ones lose nothing`() {
        let (busy, quiet) = (open(0..<1, to: 1..<21), open(100..<130, to: 200..<300))
        var (byteCount, lostCount) = (0, 0)
        for millisecond in 0..<20_000 {
            now = now + .milliseconds(1)
            for number in busy where relay.take(number, byteCount: 1_200, at: now) {
                byteCount += 1_200
            }
            for number in quiet.dropFirst(millisecond % 1_000 * 3).prefix(3)
            where !relay.take(number, byteCount: 100, at: now) { lostCount += 1 }
        }
        #expect(quiet.count == 3_000 && lostCount == 0)
        #expect((1_800_000...2_500_000).contains(byteCount / 20))
    }

    @Test(.slow) mutating func `a full table evicts only idle circuits`() {
        let (own, others) = (open(0..<1, to: 1_000..<1_300), open(1..<200, to: 1_000..<1_200))
        #expect(own.count == Limits.relayedChannelsPerPeer)
        #expect(own.count + others.count == Limits.relayedChannelCount)
        now = now + .seconds(4)
        for number in own { _ = relay.take(number, byteCount: 100, at: now) }
        let new = open(300..<310, to: 1_000..<1_100)
        let keptCount = (own + new).count { relay.take($0, byteCount: 100, at: now) }
        #expect(keptCount == own.count + 1_000)
    }
}
