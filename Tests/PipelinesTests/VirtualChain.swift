import Identity
import Pipelines
import Primitives
import TestNetwork

/// A virtual-time simulation of stages that run one-token steps, and of requests that send their
/// next step as soon as the previous one returns.
final class VirtualChain: EventSimulation {
    /// A batching policy: the real scheduler, or one of two fixed baselines.
    enum Habit { case scheduler, allAtOnce, halves }

    /// One stage's scheduler and queues.
    struct Stage {
        var scheduler = BatchScheduler()
        /// In arrival order.
        var queue: [Int] = []
        var running: [Int] = []
        var waitUntil = Instant.never
        var batchCount = 0
        var wasIdle = true
    }

    let habit: Habit
    /// One stage's time for a batch, by its token count.
    let batchMicroseconds: (Int) -> Int
    /// Each request's network delay from the last stage, through the client, to the first stage.
    let wayMicroseconds: [Int]
    /// The maximum random addition to each network delay.
    let jitterMicroseconds: Int
    var stages: [Stage]
    var tokenCounts: [Int]
    var stopped: Set<Int> = []
    var sharesCores = false
    var longestWait = Interval.zero

    init(
        stageCount: Int, wayMicroseconds: [Int], jitterMicroseconds: Int = 100, seed: UInt64 = 1,
        habit: Habit = .scheduler, batchMicroseconds: @escaping (Int) -> Int
    ) {
        self.habit = habit
        self.batchMicroseconds = batchMicroseconds
        self.wayMicroseconds = wayMicroseconds
        self.jitterMicroseconds = jitterMicroseconds
        stages = Array(repeating: Stage(), count: stageCount)
        tokenCounts = wayMicroseconds.map { _ in 0 }
        super.init(seed: seed, start: .origin)
        for index in wayMicroseconds.indices { send(index, to: 0, after: index * 7_000) }
    }

    var tokenCount: Int { tokenCounts.reduce(0, +) }

    private let group = StepGroup(model: Digest(Bytes32.zero), layers: LayerRange(0, 1))

    private func id(_ index: Int) -> RequestID {
        RequestID(entry: NodeID(Bytes32.zero), number: UInt64(index))
    }

    private func send(_ request: Int, to stage: Int, after microseconds: Int) {
        let time = microseconds + random.below(jitterMicroseconds + 1)
        schedule(after: .microseconds(time)) { [unowned self] in
            stages[stage].queue.append(request)
            stages[stage].scheduler.came(id(request), rowCount: 1, group: group, at: now)
            scheduleBegin(stage, at: now)
        }
    }

    /// Runs after all other events at that instant, so that steps that arrive together are batched.
    private func scheduleBegin(_ stage: Int, at instant: Instant) {
        schedule(at: instant) { [unowned self] in begin(stage) }
    }

    private func finish(_ index: Int) {
        let done = stages[index].running
        stages[index].running = []
        stages[index].wasIdle = stages[index].queue.isEmpty
        stages[index].scheduler.took(
            .microseconds(batchMicroseconds(done.count)), rowCount: done.count, of: group)
        stages[index].scheduler.ran(
            done.map(id), in: .microseconds(batchMicroseconds(done.count)), at: now)
        for request in done {
            if index + 1 < stages.count {
                send(request, to: index + 1, after: 200)
            } else {
                tokenCounts[request] += 1
                guard !stopped.contains(request) else { continue }
                send(request, to: 0, after: wayMicroseconds[request])
            }
        }
    }

    private func begin(_ index: Int) {
        guard stages[index].running.isEmpty, !stages[index].queue.isEmpty else { return }
        var limit = Int.max
        switch habit {
        case .allAtOnce: break
        case .halves:
            if stages[index].wasIdle { limit = (stages[index].queue.count + 1) / 2 }
        case .scheduler:
            var place = BatchScheduler.Place(layers: LayerRange(index, index + 1), of: stages.count)
            place.sharesCores = sharesCores
            let wasWaiting = stages[index].waitUntil
            stages[index].waitUntil = .never
            switch stages[index].scheduler.plan(group, place, at: now) {
            case .wait(let until):
                precondition(until > now)
                if wasWaiting == .never { longestWait = max(longestWait, until.since(now)) }
                stages[index].waitUntil = until
                scheduleBegin(index, at: until)
                return
            case .run(let most): limit = most
            }
        }
        let count = min(limit, stages[index].queue.count)
        stages[index].running = Array(stages[index].queue.prefix(count))
        stages[index].queue.removeFirst(count)
        stages[index].batchCount += 1
        stages[index].wasIdle = false
        schedule(after: .microseconds(batchMicroseconds(count))) { [unowned self] in
            finish(index)
            scheduleBegin(index, at: now)
        }
    }
}
