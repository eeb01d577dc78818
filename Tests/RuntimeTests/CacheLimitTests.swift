import Runtime
import Testing

/// Tests the limit of a node on a computer of 8,000 units, whose reserve is 800.
struct CacheLimitTests {
    private var limit = CacheLimit(most: 6_000, isFixed: false)

    init() { limit.byteCount = 2_000 }

    @Test func `a running prompt keeps its room until half of the reserve is gone`() {
        #expect(limit.next(forRoom: 1_600, isComputing: true) == nil)
        #expect(limit.next(forRoom: 1_599, isComputing: true) == 1_599)
        #expect(limit.next(forRoom: 1_600, isComputing: false) == 1_600)
    }

    @Test func `rises at once, up to its bound`() {
        #expect(limit.next(forRoom: 2_001, isComputing: true) == 2_001)
        #expect(limit.next(forRoom: .max, isComputing: false) == 6_000)
    }

    @Test func `stays if the owner has fixed it`() {
        #expect(CacheLimit(most: 6_000, isFixed: true).next(forRoom: 0, isComputing: false) == nil)
    }
}
