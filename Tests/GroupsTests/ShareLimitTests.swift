import Groups
import Testing

/// Qwen3 30B-A3B, whose layers and output head take 335 MiB each, on a computer that has 256 MiB
/// for each of the model's layers and offers three quarters of that.
@Suite struct `a helper's share` {
    @Test(arguments: [(43, 24), (43, 19), (43, 10), (48, 27), (48, 21)])
    func `keeps its computer within the offer`(layerCount: UInt64, ownCount: UInt64) {
        let spare = 192 * layerCount - 335 * ownCount
        let others = 335 * (layerCount - ownCount + 1)
        let limit = UInt64(Share.limit(spareByteCount: spare, of: others, hasExperts: true))
        let mapped = limit == 0 ? 0 : others * limit / UInt64(Share.whole) + others / 6
        #expect(mapped <= spare)
    }

    @Test(arguments: [(25, false, 1_024), (50, true, 1_365), (100, true, 4_096)])
    func `is as large as its memory allows`(spare: UInt64, hasExperts: Bool, limit: Int) {
        #expect(Share.limit(spareByteCount: spare, of: 100, hasExperts: hasExperts) == limit)
    }
}
