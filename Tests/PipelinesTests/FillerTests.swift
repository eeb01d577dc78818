import Identity
import Pipelines
import Primitives
import Testing

/// Runs a chat beside a backlog's orders on a stage's queue, in virtual time.
struct FillerTests {
    private struct Outcome {
        /// The mean time from one of the chat's tokens to the next, as a multiple of that alone.
        var slowdown: Double
        /// The backlog's tokens for each of the chat's.
        var fillerCount: Double
    }

    private static let entry = NodeKeys.seeded(1, suite: .simulated).id
    private static let group = StepGroup(model: Digest(.zero), layers: LayerRange(0, 6))

    private static func place(isBackground: Bool) -> Place {
        Place(of: Party(entry), terms: StageTerms(isBackground: isBackground), at: .origin)
    }

    private static func add(
        _ number: UInt64, rowCount: Int, to queue: inout StepQueue, at now: Instant
    ) {
        let id = RequestID(entry: entry, number: number)
        queue.add(
            Step(request: id, index: 0, position: 0, rowCount: rowCount, rows: []), group: group,
            place: place(isBackground: number > 0), isOrdered: true, at: now)
    }

    /// Request 0 is the chat, request 1 reads an endless prompt, and eight more decode.
    private static func busyQueue() -> StepQueue {
        var queue = StepQueue()
        queue.share(among: (0...9).map { place(isBackground: $0 > 0) })
        for number in 1...UInt64(9) {
            add(number, rowCount: number == 1 ? 32 : 1, to: &queue, at: .origin)
        }
        return queue
    }

    /// - Parameters:
    ///   - sampling: What each token takes after the layers.
    ///   - time: The microseconds of the layers for so many tokens.
    private func run(away: Interval, sampling: Interval = .zero, time: (Double) -> Double)
        -> Outcome
    {
        var queue = Self.busyQueue()
        var (now, dueAt, tokenCount, fillerCount) = (Instant.origin, Instant.origin, 0, 0)
        while tokenCount < 400 {
            if dueAt <= now {
                Self.add(0, rowCount: 1, to: &queue, at: exchange(&dueAt, with: .never))
            }
            if let end = queue.restEnd(at: now) {
                now = min(end, dueAt)
                continue
            }
            let parts = queue.nextBatch(at: now)
            let rowCount = parts.reduce(0) { $0 + $1.rowCount }
            let duration = Interval.microseconds(Int(time(Double(rowCount))))
            queue.note(parts, outputs: parts.map { _ in [] }, took: duration, at: now + duration)
            (now, fillerCount) = (now + duration + sampling * rowCount, fillerCount + rowCount)
            queue.finishBatch(at: now)
            for step in queue.takeComplete().map(\.step) {
                guard step.request.number == 0 else {
                    Self.add(step.request.number, rowCount: step.rowCount, to: &queue, at: now)
                    continue
                }
                (dueAt, tokenCount, fillerCount) = (now + away, tokenCount + 1, fillerCount - 1)
            }
        }
        return Outcome(
            slowdown: now.since(.origin).seconds / 400
                / (time(1) / 1e6 + (away + sampling).seconds),
            fillerCount: Double(fillerCount) / 400)
    }

    private func roofline(_ microseconds: Double) -> (Double) -> Double {
        { ($0 * $0 + 25).squareRoot() * microseconds }
    }

    @Test(arguments: [0, 60])
    func `where reading the weights takes the time, some tokens join each of a chat's`(away: Int) {
        let outcome = run(away: .milliseconds(away), time: roofline(70_000))
        #expect(outcome.slowdown < 1.26 && outcome.fillerCount > 2.3, "\(outcome)")
    }

    @Test func `where every token takes its own time, few do`() {
        let outcome = run(away: .zero) { $0 * 20_000 }
        #expect(outcome.slowdown < 1.26 && outcome.fillerCount > 0.2, "\(outcome)")
    }

    @Test func `the time to sample their tokens counts too`() {
        let outcome = run(away: .zero, sampling: .milliseconds(2)) { _ in 10_000 }
        #expect(outcome.slowdown < 1.26 && outcome.fillerCount > 1, "\(outcome)")
    }

    @Test func `a fast computer works through a chat's round trips`() {
        let outcome = run(away: .milliseconds(75), time: roofline(1_000))
        #expect(outcome.slowdown < 1.16 && outcome.fillerCount > 64, "\(outcome)")
    }

    @Test func `a chat's prompt takes no fillers, and a chat that pauses stops none`() {
        var (queue, now) = (Self.busyQueue(), Instant.origin + .seconds(1))
        Self.add(0, rowCount: 32, to: &queue, at: now)
        #expect(queue.nextBatch(at: now).map(\.index) == [9])
        queue.note(queue.nextBatch(at: now), outputs: [[]], took: .seconds(1), at: now)
        queue.finishBatch(at: now)
        _ = queue.takeComplete()
        now = now + .seconds(1)
        #expect(queue.restEnd(at: now) == nil && queue.nextBatch(at: now).map(\.rowCount) == [8])
    }
}
