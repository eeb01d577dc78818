import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing

@Suite struct `requests that decode at once` {
    /// A stage's batch time in microseconds: memory-bound up to `rowCount` tokens, then
    /// compute-bound.
    private func free(upTo rowCount: Int) -> (Int) -> Int {
        { 30_000 * max(rowCount, $0) / rowCount }
    }
    private let costly: (Int) -> Int = { 20_000 + 10_000 * $0 }

    /// Simulates a chain for half a minute. The requests take their network delays from `ways` in
    /// turn.
    private func chain(
        _ habit: VirtualChain.Habit, stages: Int, requests: Int, ways: [Int] = [2_000],
        jitter: Int = 100, seed: UInt64 = 1, _ cost: @escaping (Int) -> Int
    ) -> VirtualChain {
        let chain = VirtualChain(
            stageCount: stages, wayMicroseconds: (0..<requests).map { ways[$0 % ways.count] },
            jitterMicroseconds: jitter, seed: seed, habit: habit, batchMicroseconds: cost)
        chain.run(for: .seconds(30))
        return chain
    }

    /// The scheduler's throughput relative to the better of the two fixed batching policies.
    private func gain(
        stages: Int, requests: Int, ways: [Int] = [2_000], _ cost: @escaping (Int) -> Int
    ) -> Double {
        let count = { (habit: VirtualChain.Habit) in
            Double(
                chain(habit, stages: stages, requests: requests, ways: ways, cost).tokenCount)
        }
        return count(.scheduler) / max(count(.allAtOnce), count(.halves))
    }

    @Test(arguments: [1, 2, 4]) func `are never held back where there is one`(stages: Int) {
        let alone = chain(.scheduler, stages: stages, requests: 1, free(upTo: 8))
        #expect(alone.longestWait == .zero)
        #expect(
            alone.tokenCount
                == chain(.allAtOnce, stages: stages, requests: 1, free(upTo: 8)).tokenCount)
    }

    @Test(arguments: [2, 4, 8]) func `read the weights once for all at one stage`(requests: Int) {
        #expect(gain(stages: 1, requests: requests, free(upTo: 8)) > 1.8)
        #expect(gain(stages: 1, requests: requests, costly) > 1.15)
    }

    @Test(arguments: [false, true])
    func `form one batch if their entry computes on the same cores`(sharesCores: Bool) {
        let chain = VirtualChain(
            stageCount: 1, wayMicroseconds: Array(repeating: 50_000, count: 8),
            batchMicroseconds: costly)
        chain.sharesCores = sharesCores
        chain.run(for: .seconds(30))
        #expect((chain.tokenCount > 7 * chain.stages[0].batchCount) == sharesCores)
    }

    @Test func `keep all stages at work and share what is free`() {
        #expect(gain(stages: 2, requests: 3, free(upTo: 8)) > 1.4)
        #expect(gain(stages: 2, requests: 4, free(upTo: 2)) > 1.4)
        #expect(gain(stages: 2, requests: 4, costly) > 1.2)
        #expect(gain(stages: 3, requests: 6, free(upTo: 2)) > 1.2)
        #expect(gain(stages: 4, requests: 8, free(upTo: 2)) > 1.3)
    }

    @Test(arguments: 2...4) func `go side by side where that costs nobody a token`(stages: Int) {
        let apart = chain(.halves, stages: stages, requests: 2, free(upTo: 2))
        let together = chain(.scheduler, stages: stages, requests: 2, free(upTo: 2))
        #expect(Double(together.tokenCount) > 0.99 * Double(apart.tokenCount))
        for (one, other) in zip(together.stages, apart.stages) {
            #expect(Double(one.batchCount) < 0.52 * Double(other.batchCount))
        }
    }

    @Test func `stay apart where rows cost and there are stages enough`() {
        for stages in 2...4 {
            let together = chain(.scheduler, stages: stages, requests: 2, costly)
            let apart = chain(.halves, stages: stages, requests: 2, costly)
            #expect(Double(together.tokenCount) > 0.98 * Double(apart.tokenCount))
            #expect(Double(together.stages[1].batchCount) > 0.95 * Double(together.tokenCount))
        }
    }

    @Test func `are waited for in vain only once`() {
        let chain = VirtualChain(
            stageCount: 1, wayMicroseconds: [2_000, 2_000], batchMicroseconds: free(upTo: 8))
        chain.run(for: .seconds(5))
        chain.stopped = [1]
        let before = chain.tokenCounts[0]
        chain.run(for: .seconds(5))
        // 32 ms per token, except for one pause and one scheduler delay.
        #expect(chain.tokenCounts[0] - before > 150)
        #expect(chain.longestWait <= PipelineSettings.holdTime)
    }

    @Test func `that are new are not judged by those before them`() {
        let group = StepGroup(model: Digest(Bytes32.zero), layers: LayerRange(0, 1))
        let place = BatchScheduler.Place(layers: group.layers, of: 2)
        var scheduler = BatchScheduler()
        for rowCount in 1...2 {
            for _ in 0..<PipelineSettings.batchTimeSampleCount {
                scheduler.took(.milliseconds(30), rowCount: rowCount, of: group)
            }
        }
        /// Alternates two requests, and returns the first visit that is delayed and for how long.
        func firstHold(_ numbers: [UInt64], from start: Instant) -> (visit: Int, time: Interval)? {
            var now = start
            for visit in 0..<40 {
                let id = RequestID(
                    entry: NodeID(Bytes32.zero), number: numbers[visit % numbers.count])
                scheduler.came(id, rowCount: 1, group: group, at: now)
                while case .wait(let until) = scheduler.plan(group, place, at: now) {
                    let time = until.since(now)
                    if time > PipelineSettings.batchPauseHighest { return (visit, time) }
                    now = until
                }
                now = now + .milliseconds(30)
                scheduler.ran([id], in: .milliseconds(30), at: now)
                now = now + .milliseconds(1)
            }
            return nil
        }
        let first = firstHold([1, 2], from: .origin + .seconds(1))
        #expect(first != nil)
        // The delay did not help, so the scheduler would back off for these two requests.
        _ = scheduler.plan(group, place, at: .origin + .seconds(10))
        for number in [1, 2] as [UInt64] {
            scheduler.remove(RequestID(entry: NodeID(Bytes32.zero), number: number))
        }
        let second = firstHold([3, 4], from: .origin + .seconds(20))
        #expect(second?.visit == first?.visit && second?.time == first?.time)
    }

    @Test(.slow, arguments: 1...24 as ClosedRange<UInt64>)
    func `lose little where their ways differ`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let (stages, requests) = (1 + random.below(4), 2 + random.below(7))
        let ways = (0..<3).map { _ in 1_000 + random.below(90_000) }
        let jitter = 100 + random.below(20_000)
        let (fixed, each) = (2_000 + random.below(40_000), random.below(8_000))
        let run = { (habit: VirtualChain.Habit) in
            chain(
                habit, stages: stages, requests: requests, ways: ways, jitter: jitter, seed: seed
            ) { fixed + each * $0 }
        }
        let (scheduler, others) = (run(.scheduler), [run(.allAtOnce), run(.halves)])
        let most = others.map(\.tokenCount).max() ?? 0
        show("seed \(seed): \(scheduler.tokenCount) tokens, \(most) without a scheduler")
        #expect(Double(scheduler.tokenCount) > 0.9 * Double(most))
        #expect(scheduler.longestWait <= PipelineSettings.holdTime)
        let least = others[0].tokenCounts.min() ?? 0
        #expect(Double(scheduler.tokenCounts.min() ?? 0) > 0.8 * Double(least))
    }
}
