import Primitives
import Testing
import Transformers

/// A chain of stages and a drafter that only take time, on which a real `Generation` runs in
/// virtual time. Times are in milliseconds.
struct TimedChain {
    var stageCount: Int
    /// A stage's time for one token, and for each further token of a step.
    var stepTime: Double
    var rowTime: Double
    /// The propagation delay of all hops together, and the time to send one token over one hop.
    var delay = 0.0
    var sendTime = 0.0
    var draftTime: Double
    var conditions = DraftConditions()
    /// Whether prompt lookup knows every token.
    var isCopied = false

    /// The stages of an 8B model in Q4_K_M at 40 GB/s, with q8 activations on 20 Mbit/s uplinks.
    static let internet = TimedChain(
        stageCount: 3, stepTime: 36, rowTime: 2, delay: 100, sendTime: 1.7, draftTime: 10
    ).pipelined
    /// The stages of a 70B model on such computers, over Wi-Fi.
    static let wifi = TimedChain(
        stageCount: 4, stepTime: 250, rowTime: 20, delay: 10, sendTime: 0.7, draftTime: 20
    ).pipelined
    static let alone = TimedChain(stageCount: 1, stepTime: 130, rowTime: 30, draftTime: 18)

    var pipelined: TimedChain {
        var chain = self
        (chain.conditions.isRemote, chain.conditions.isPipelined) = (true, true)
        return chain
    }

    private final class Parity: Drafter {
        let name = "parity"

        func draft(_ request: DraftRequest) -> DraftOutcome {
            .token(request.ids.count % 2, confidence: 0.9)
        }
    }

    struct Outcome {
        var speedup: Double
        /// The rejected drafts per token.
        var waste: Double
        var stepsInFlight: Int
        /// How often the drafter was asked.
        var questionCount = 0
    }

    /// Generates one response for each record, which has the signed confidences of drafts.json.
    func run(_ records: [[Int]]) throws -> Outcome {
        var outcome = Outcome(speedup: 0, waste: 0, stepsInFlight: 0)
        let (plain, drafted) = try records.reduce((0.0, 0.0)) { sums, record in
            let drafted = try time(of: record, isDrafted: true, &outcome)
            return (sums.0 + (try time(of: record, isDrafted: false, &outcome)), sums.1 + drafted)
        }
        outcome.speedup = plain / drafted
        outcome.waste /= Double(records.joined().count)
        return outcome
    }

    /// The time from the first token to the last. The right token at a position is its parity.
    private func time(of record: [Int], isDrafted: Bool, _ outcome: inout Outcome) throws -> Double
    {
        var generation = try Generation(
            promptIDs: [0], settings: GenerationSettings(maximumTokenCount: record.count),
            vocabularySize: 3, contextLength: 100_000)
        generation.draftConditions = conditions
        var (now, firstAt) = (Instant.origin, Instant?.none)
        var freeAt = Array(repeating: now, count: 2 * stageCount + 1)
        var steps: [(rows: Generation.Rows, isRight: [Bool], backAt: Instant)] = []
        var draft: (outcome: DraftOutcome, doneAt: Instant)?
        while generation.finishReason == nil {
            if isDrafted, isCopied { generation.draft(standingIn: Parity(), at: now) }
            if isDrafted, let request = generation.nextDraftRequest(at: now) {
                let (position, noted) = (request.ids.count, record[request.ids.count - 1])
                outcome.questionCount += 1
                let id = noted > 0 ? position % 2 : 2
                draft = (.token(id, confidence: Double(abs(noted)) / 100), now + time(draftTime))
            }
            while let rows = generation.nextRows(at: now) {
                var isRight = !generation.ids(before: rows).suffix(16).contains(2)
                let marks = generation.ids(of: rows).map { id in
                    isRight = isRight && id != 2
                    return isRight
                }
                steps.append((rows, marks, pass(rows.rowCount, at: now, &freeAt)))
            }
            outcome.stepsInFlight = max(outcome.stepsInFlight, steps.count)
            now = min(
                steps.first?.backAt ?? .never, draft?.doneAt ?? .never, generation.nextDeadline)
            try #require(now != .never)
            if let done = draft, done.doneAt <= now {
                draft = nil
                generation.take(done.outcome, in: time(draftTime))
            }
            guard let (rows, isRight, backAt) = steps.first, backAt <= now else { continue }
            steps.removeFirst()
            if generation.discardStale() { continue }
            // After a wrong token, the model computes a wrong one.
            let logits = isRight.enumerated().suffix(rows.yieldingRowCount).flatMap {
                row, isRight in
                (0..<3).map { Float($0 == (isRight ? (rows.start + row + 1) % 2 : 2) ? 1 : 0) }
            }
            let stage = UInt32(stageTime(rows.rowCount).microseconds)
            generation.accept(
                rows, logits: logits.span,
                stageMicroseconds: Array(repeating: stage, count: stageCount), at: now
            ) { _ in true }
            firstAt = firstAt ?? now
        }
        #expect(generation.ids == (0...record.count).map { $0 % 2 })
        outcome.waste += Double(generation.wastedCount)
        return now.since(firstAt ?? now).seconds
    }

    /// Queues a step at each link and stage in turn, and returns when it is back.
    private func pass(_ rowCount: Int, at start: Instant, _ freeAt: inout [Instant]) -> Instant {
        freeAt.indices.reduce(start) { arrival, index in
            let isLink = index % 2 == 0
            freeAt[index] =
                max(arrival, freeAt[index])
                + (isLink ? time(sendTime * Double(rowCount)) : stageTime(rowCount))
            return freeAt[index] + time(isLink ? delay / Double(stageCount + 1) : 0)
        }
    }

    private func stageTime(_ rowCount: Int) -> Interval {
        time(stepTime + rowTime * Double(rowCount - 1))
    }

    private func time(_ milliseconds: Double) -> Interval {
        .microseconds(Int(1_000 * milliseconds))
    }
}
