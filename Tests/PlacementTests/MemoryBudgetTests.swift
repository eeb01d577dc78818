import Placement
import Primitives
import Testing

/// Sizes are in MB, on a computer of 8 GB.
@Suite struct `the default memory budget` {
    private func budget(available: UInt64) -> MemoryBudget {
        MemoryBudget(total: 8_000, available: available, ceiling: MemoryBudget.ceiling(of: 8_000))
    }

    @Test func `lets three idle desktops hold 14 GB, with room for KV caches`() {
        let budget = budget(available: 6_500)
        #expect(3 * budget.offer >= 14_000 && budget.cacheByteCount(beside: budget.offer) == 800)
    }

    @Test func `keeps its layers while other programs grow a little`() {
        var budget = budget(available: 6_500)
        budget.update(available: 5_800, wanted: [4_800], at: .origin)
        #expect(budget.offer >= 4_800 && budget.cacheByteCount(beside: 4_800) < 300)
    }

    @Test func `takes its share again after a restart with a little less memory`() {
        var budget = budget(available: 6_300)
        #expect(budget.offer < 4_800)
        budget.update(available: 6_300, wanted: [0, 4_800], at: .origin)
        #expect(budget.offer == 4_800)
    }

    @Test func `gives memory back at once, and takes it again after a while`() {
        var budget = budget(available: 7_500)
        budget.update(available: 3_500, wanted: [5_600], at: .origin)
        #expect(budget.offer == 1_900)
        budget.update(available: 7_500, wanted: [0], at: .origin + .seconds(5))
        #expect(budget.offer == 1_900)
        budget.update(available: 7_500, wanted: [0], at: .origin + .seconds(20))
        #expect(budget.offer == 5_900)
    }

    @Test func `adds an explicit cache to the weights, whatever other programs leave`() {
        var budget = budget(available: 6_500)
        #expect(budget.usable == 5_700)
        budget.leastCacheByteCount = 3_000
        #expect(budget.usable == budget.offer + 3_000)
    }

    @Test func `takes three quarters of a computer that runs nothing else`() {
        #expect(budget(available: 7_900).offer == 6_000)
    }
}
