import Primitives
import TestVectors
import Testing
import Wire

/// Tests the encoding of a node's reply about its stages.
@Suite struct StageActivityTests {
    private let model = Digest(Bytes32(Array(repeating: 3, count: 32)))

    @Test func `has the bytes of the specification`() throws {
        let next = NodeID(Bytes32(Array(repeating: 2, count: 32)))
        var ended = StageActivity(number: 300, model: model, layers: LayerRange(0, 2), next: next)
        (ended.tokenCount, ended.hasEnded) = (200, true)
        var running = StageActivity(number: 301, model: model, layers: LayerRange(2, 130))
        running.origin = .failover
        let bytes = try ByteVectors("activity.json")["activity"]
        #expect(StageActivity.encoded([ended, running]) == bytes)
        #expect(try StageActivity.decode(bytes) == [ended, running])
        for count in bytes.indices {
            #expect((try? StageActivity.decode(Array(bytes.prefix(count)))) == nil)
        }
    }

    @Test func `refuses reversed layers, an unknown origin, further bytes and too many stages`() {
        let good = StageActivity.encoded([
            StageActivity(number: 1, model: model, layers: LayerRange(1, 2))
        ])
        var (reversed, unknown) = (good, good)
        (reversed[good.count - 5], unknown[good.count - 2]) = (3, 3)
        var crowd: [UInt8] = [good[0], 0x81, 1]
        for _ in 0..<129 { crowd += good[2...] }
        for bytes in [reversed, unknown, good + [0], crowd] {
            #expect((try? StageActivity.decode(bytes)) == nil)
        }
    }
}
