import Primitives

/// Where a response runs, as far as that decides how much speculation is worthwhile.
public struct DraftConditions: Hashable, Sendable {
    /// Whether other computers run layers, so that drafting during a step does not slow it.
    public var isRemote = false
    /// Whether tentative steps may be sent: steps that follow drafts which are not verified yet.
    public var isPipelined = false
    /// Whether a tentative step has to repeat all drafts in flight, because a stage can roll a
    /// recurrent state back only within its last step.
    public var repeatsDrafts = false
    /// The number of requests that share the stages. Every draft delays all of them.
    public var requestCount = 1.0
    /// The most rejected drafts per generated token.
    public var wasteLimit = Double.infinity

    public init() {}
}

/// The draft tokens of one response. Decides when to ask for another, and which to send in a step.
///
/// A draft is right with the product of its own probability and those of the drafts before it. It
/// is sent if that, times the recent time per token, exceeds what it costs. In case these estimates
/// are wrong, costs are also paid from a credit that only saved time and a small share of all time
/// refill. Times are in microseconds.
struct Speculation: Sendable {
    /// The share of a response's decoding time that speculation may waste.
    private static let loss = 0.01
    /// The most credit, in plain steps. Later output may be harder to predict.
    private static let creditLimit = 8.0
    /// The most drafts in a step before their cost has been measured.
    private static let firstCount = 2
    /// How many times the wait for a draft counts in a pipeline, where it also delays later steps.
    /// Fitted to recorded drafts.
    private static let waitWeight = 2.0

    var conditions = DraftConditions()
    /// The drafts that follow the confirmed tokens. The first `sentCount` are in flight.
    private var drafts: [(id: Int, confidence: Double)] = []
    private(set) var sentCount = 0
    /// Whether the next step has all the drafts, whatever they cost.
    private var isInsisting = false
    /// The number of drafts that were sent, and how many of them were accepted.
    private(set) var draftedCount = 0
    private(set) var acceptedCount = 0
    /// The number of tokens that were sent and have not become part of the response.
    private(set) var wastedCount = 0
    /// When a step that is being held back is due.
    private(set) var deadline = Instant.never

    /// When the drafter was asked for the token that it still owes, and whether that is still the
    /// next one.
    private var question: (askedAt: Instant, isCurrent: Bool)?
    private var lastOutcome: DraftOutcome?
    /// Whether the drafter has read the prompt.
    private var isWarm = false
    private var costs = DraftCosts()
    private var calibration = DraftCalibration()
    private var credit = 0.0
    /// When the slowest stage will have finished the steps in flight, less their way there.
    private var freeAt = Instant.origin
    /// Since when the latest confirmed token has waited for drafts to join its step.
    private var heldSince: Instant?
    private var sampledAt: Instant?
    private var tokenCount = 0
    private var shortestTime = Double.infinity
    /// The number and total time of the steps that had no drafts and no other step in flight.
    private var plainSteps = (count: 0, time: 0.0)

    var ids: [Int] { drafts.map(\.id) }
    /// Whether the drafter's pending answer is for the position after the drafts.
    var awaitsDraft: Bool { question?.isCurrent == true }
    /// The number of drafts in flight with which the next tentative step starts.
    var repeatedCount: Int { conditions.repeatsDrafts ? sentCount : 0 }
    /// The estimated time of a decoding step without drafts, or zero before the first. It is the
    /// mean of such steps if there were a few. Otherwise it is the fitted time, which steps that
    /// wait for each other inflate, so the fastest step bounds it.
    var plainTime: Interval {
        let (count, time) = plainSteps
        let fitted = min(costs.latency.base, shortestTime)
        return .microseconds(Int(count >= 4 ? time / Double(count) : fitted))
    }

    /// How much of a stage's time counts as a delay. Each request waits for all of it, but a
    /// pipeline with only one has idle stages that absorb about half.
    private var delayShare: Double {
        conditions.isPipelined && conditions.requestCount < 2 ? 0.5 : conditions.requestCount
    }
    /// The delay that one more draft in a step causes.
    private var rowCost: Double { delayShare * costs.latency.slope }
    /// Whether drafting takes time away from anything else. That is assumed of a useless drafter,
    /// because the client's computer may also run a stage.
    private var isDraftingCharged: Bool {
        !conditions.isRemote || conditions.requestCount >= 2 || calibration.isHopeless
            || costs.draftTime > costs.latency.base / 2
    }

    /// The probability that the first `count` drafts are right.
    private func probability(ofFirst count: Int) -> Double {
        drafts[..<count].reduce(1) { $0 * calibration.probability(of: $1.confidence) }
    }

    // MARK: drafting

    /// Decides whether to ask the drafter for another token now. If so, `take` must follow.
    ///
    /// - Parameter room: the most drafts that may follow the confirmed tokens.
    mutating func ask(room: Int, hasStepsInFlight: Bool, at now: Instant) -> Bool {
        guard question == nil, drafts.count < room, lastOutcome != .nothing else { return false }
        guard mayGain, !isWarm || lastOutcome == .behind || wantsDraft(hasStepsInFlight) else {
            return false
        }
        question = (now, true)
        return true
    }

    /// Whether even a right draft would pay. On shared stages, the drafter does not read the prompt
    /// until that is known.
    private var mayGain: Bool {
        conditions.requestCount < 2
            || costs.areKnown
                && rowCost + conditions.requestCount * costs.draftTime < 0.75 * costs.latency.base
    }

    private var isDrafterAffordable: Bool {
        !isDraftingCharged
            || credit >= conditions.requestCount * costs.draftTime
                && costs.draftTime <= costs.latency.base
    }

    /// Whether a draft that costs nothing is wanted, because the drafter is too slow to ask or is
    /// still reading the prompt.
    func wantsStandIn(room: Int, at now: Instant) -> Bool {
        guard tokenCount > 0, costs.areKnown, drafts.count < room else { return false }
        let waited = Double(now.since(question?.askedAt ?? now).microseconds)
        return !isWarm || !isDrafterAffordable || waited >= costs.latency.base
    }

    /// Takes a draft from another source than the drafter.
    mutating func addStandIn(_ id: Int, confidence: Double) {
        drafts.append((id, confidence))
        question?.isCurrent = false
    }

    /// Makes some tokens the drafts of the next step. No step may be in flight.
    mutating func insist(on ids: [Int]) {
        discard()
        (drafts, isInsisting) = (ids.map { ($0, 1) }, true)
    }

    private func wantsDraft(_ hasStepsInFlight: Bool) -> Bool {
        guard costs.areKnown else { return conditions.isRemote && drafts.count < 4 }
        guard conditions.isRemote || !hasStepsInFlight else { return false }
        guard isDrafterAffordable else { return false }
        let time = conditions.requestCount * costs.draftTime
        // The next token shows whether a first draft was right, even if that is never sent.
        guard !drafts.isEmpty else { return true }
        let gain = probability(ofFirst: drafts.count) * costs.tokenTime - rowCost
        return calibration.typical * gain >= (isDraftingCharged ? time : time / 2)
    }

    /// Takes the drafter's answer to the last question, which took it `time`.
    mutating func take(_ outcome: DraftOutcome, in time: Interval) {
        guard let (_, isCurrent) = question.take() else { return }
        let time = Double(time.microseconds)
        if isWarm, isDraftingCharged { credit -= conditions.requestCount * time }
        if isWarm, outcome != .behind { costs.addDraft(time: time) }
        isWarm = isWarm || outcome != .behind
        guard isCurrent else { return }
        lastOutcome = outcome
        if case .token(let id, let confidence) = outcome { drafts.append((id, confidence)) }
    }

    // MARK: sending

    /// Chooses the drafts that join the latest confirmed token in a step. Returns nil if the step
    /// should wait for another draft.
    mutating func draftsForDueStep(at now: Instant) -> [Int]? {
        deadline = .never
        if let since = heldSince.take(), !isDraftingCharged {
            credit -= Double(now.since(since).microseconds)
        }
        let count =
            exchange(&isInsisting, with: false) ? drafts.count : stepCount(isTentative: false)
        guard !waits(withDraftCount: count, at: now) else {
            heldSince = now
            return nil
        }
        return send(count, isTentative: false, at: now)
    }

    /// Chooses the drafts of a step that follows those in flight, or returns nil if none is due.
    mutating func draftsForTentativeStep(at now: Instant) -> [Int]? {
        deadline = .never
        guard conditions.isPipelined else { return nil }
        let count = stepCount(isTentative: true)
        guard count > 0 else { return nil }
        let expected = (1...count).reduce(0) { $0 + probability(ofFirst: sentCount + $1) }
        // Without other requests, the step delays at most a correction that comes right after it.
        let share = conditions.requestCount < 2 ? 0.25 : conditions.requestCount
        let time = costs.bottleneck.time(rowCount: repeatedCount + count)
        guard expected * costs.tokenTime >= share * time else { return nil }
        // A step that would only wait at a stage can still grow, or turn out to be needless.
        guard now >= freeAt else {
            deadline = freeAt
            return nil
        }
        guard !waits(withDraftCount: count, at: now) else { return nil }
        return send(count, isTentative: true, at: now)
    }

    /// Notes that no step can be sent until one returns.
    mutating func pause() { deadline = .never }

    /// The most by which sending `count` drafts can delay all requests together.
    private func cost(of count: Int, isTentative: Bool) -> Double {
        conditions.requestCount
            * (isTentative
                ? costs.bottleneck.time(rowCount: repeatedCount + count)
                : costs.latency.slope * Double(count))
    }

    /// The most drafts in a step. Stages take turns on one large step, but work on several small
    /// ones at once, and each of those costs them a read of their weights.
    private var stepLimit: Int {
        let elsewhere = costs.latency.slope - costs.bottleneck.slope
        guard conditions.isPipelined, !conditions.repeatsDrafts, elsewhere > 0 else { return .max }
        // This size minimizes the time that a full window of right drafts takes.
        let window = Double(Limits.shortStepRowCount)
        return 1 + Int(min(window, (window * costs.bottleneck.base / elsewhere).squareRoot()))
    }

    /// The number of unsent drafts that are worth their cost in the next step.
    private func stepCount(isTentative: Bool) -> Int {
        guard costs.areKnown else { return 0 }
        var most = min(drafts.count - sentCount, stepLimit)
        if draftedCount == 0 { most = min(most, Self.firstCount) }
        return (0..<most).prefix { index in
            let wasted = Double(wastedCount + repeatedCount + index + 1)
            return wasted <= conditions.wasteLimit * Double(tokenCount)
                && cost(of: index + 1, isTentative: isTentative) <= credit
                && joins(
                    probability(ofFirst: sentCount + index + 1), delay: 0,
                    isFirst: isTentative && index == 0)
        }.count
    }

    /// Whether a draft that is right with probability `chance` should join the next step, if that
    /// has to wait `delay` for it.
    private func joins(_ chance: Double, delay: Double, isFirst: Bool = false) -> Bool {
        guard conditions.isPipelined else { return chance * costs.tokenTime >= rowCost + delay }
        guard chance * costs.tokenTime >= rowCost else { return false }
        // In a later step, the draft would be verified one stage's time later. In this one, it
        // delays the step's other tokens, which matters only if the drafts fail before it.
        let failure = probability(ofFirst: sentCount) - chance
        return isFirst
            || chance * costs.bottleneck.base >= failure
                * (costs.latency.slope + Self.waitWeight * delay)
    }

    /// Whether a step with `count` drafts should wait for the one that is being made. If so, sets
    /// the deadline.
    private mutating func waits(withDraftCount count: Int, at now: Instant) -> Bool {
        guard let question, isWarm, costs.areKnown, sentCount + count == drafts.count,
            count < stepLimit
        else { return false }
        let draftTime = Interval.microseconds(Int(costs.draftTime))
        // A draft that is no longer needed comes first.
        let expectedAt = question.askedAt + draftTime * (question.isCurrent ? 1 : 2)
        let patience = expectedAt + draftTime
        guard now < patience else { return false }
        // On one computer, the step would only compete with the drafter.
        if conditions.isRemote {
            let delay = Double(expectedAt.since(max(now, freeAt)).microseconds)
            let chance = probability(ofFirst: drafts.count) * calibration.typical
            guard joins(chance, delay: delay),
                cost(of: count + 1, isTentative: false) + delay <= credit
            else { return false }
        }
        deadline = patience
        return true
    }

    private mutating func send(_ count: Int, isTentative: Bool, at now: Instant) -> [Int] {
        credit -= cost(of: count, isTentative: isTentative)
        let total = repeatedCount + count
        let time = costs.bottleneck.time(rowCount: isTentative ? total : total + 1)
        freeAt = max(now, freeAt) + .microseconds(Int(time))
        (sentCount, draftedCount) = (sentCount + count, draftedCount + count)
        wastedCount += total
        return drafts[sentCount - total..<sentCount].map(\.id)
    }

    // MARK: verifying

    /// Compares a sampled token with the first draft. Returns whether that was right and had been
    /// sent, so that the next position is computed already or in flight.
    mutating func confirm(_ id: Int) -> Bool {
        tokenCount += 1
        if lastOutcome == .nothing { lastOutcome = nil }
        if let first = drafts.first {
            calibration.add(confidence: first.confidence, isRight: first.id == id)
        }
        guard drafts.first?.id == id else {
            discard()
            return false
        }
        drafts.removeFirst()
        guard sentCount > 0 else {
            // A draft that was right but not sent pays for trying again.
            let isRecovering =
                calibration.isDoubtful && rowCost + costs.draftTime < costs.latency.base / 2
            if conditions.isRemote || isRecovering { credit += costs.latency.base / 2 }
            return false
        }
        (sentCount, acceptedCount) = (sentCount - 1, acceptedCount + 1)
        wastedCount -= 1
        credit += costs.latency.base
        return true
    }

    /// Forgets all drafts, including the one that is being made.
    mutating func discard() {
        (drafts, sentCount, lastOutcome, deadline) = ([], 0, nil, .never)
        heldSince = nil
        question?.isCurrent = false
    }

    /// Records the prompt's last step, so that the first decoding step can have drafts.
    mutating func notePrompt(rowCount: Int, stages: [UInt32]) {
        guard conditions.isRemote, !costs.areKnown, !stages.isEmpty else { return }
        costs.guess(
            rowCount: rowCount, stages: stages.map { Double($0) },
            requestCount: conditions.requestCount)
        credit = costs.latency.base
    }

    /// Records a decoding step that was sent at `sentAt` and has yielded `tokenCount` tokens.
    mutating func noteStep(
        rowCount: Int, tokenCount: Int, sentAt: Instant, stages: [UInt32], at now: Instant
    ) {
        let elapsed = Double(now.since(sampledAt ?? sentAt).microseconds)
        let guessedTime = costs.latency.base
        let latency = Double(now.since(sentAt).microseconds)
        if rowCount == 1, sentAt >= sampledAt ?? sentAt {
            // A failover makes one step take very long.
            plainSteps = (plainSteps.count + 1, plainSteps.time + min(latency, 3 * shortestTime))
        }
        (sampledAt, shortestTime) = (now, min(shortestTime, latency))
        costs.addStep(
            rowCount: rowCount, latency: latency,
            stages: stages.map { Double($0) }, requestCount: conditions.requestCount)
        costs.addTokens(tokenCount, in: elapsed)
        credit +=
            Self.loss * elapsed + (costs.stepCount == 1 ? costs.latency.base - guessedTime : 0)
        credit = min(credit, Self.creditLimit * costs.latency.base)
    }
}
