import Primitives

/// The measured times of one response's decoding steps and drafts, in microseconds.
struct DraftCosts: Sendable {
    /// The time from sending a step to sampling its tokens.
    private(set) var latency = StepTimes()
    /// The time for which a step occupies the slowest stage.
    private(set) var bottleneck = StepTimes()
    /// The time that the drafter takes for a token.
    private(set) var draftTime = 0.0
    /// Whether there are step times, if only guessed ones, and how many steps have been measured.
    private(set) var areKnown = false
    private(set) var stepCount = 0
    private var recentTime = 0.0
    private var recentTokenCount = 0.0

    /// The recent time per generated token, which is what one more token is worth.
    var tokenTime: Double {
        recentTokenCount > 0 ? min(latency.base, recentTime / recentTokenCount) : latency.base
    }

    /// Takes step times from a prefill step until a decoding step is measured. They leave out the
    /// network, which errs toward fewer drafts.
    mutating func guess(rowCount: Int, stages: [Double], requestCount: Double) {
        addStep(
            rowCount: rowCount, latency: stages.reduce(0, +), stages: stages,
            requestCount: requestCount)
        stepCount = 0
    }

    /// Records a decoding step.
    ///
    /// - Parameters:
    ///   - stages: the compute time of each stage, or none if the step ran in this process.
    ///   - requestCount: how many requests share the stages.
    mutating func addStep(
        rowCount: Int, latency time: Double, stages: [Double], requestCount: Double
    ) {
        if stepCount == 0 { (latency, bottleneck, areKnown) = (StepTimes(), StepTimes(), true) }
        let (all, slowest) = (stages.isEmpty ? time : stages.reduce(0, +), stages.max() ?? time)
        // Until it is measured, a further token is taken to cost a quarter of a step's compute
        // time. In a batch, that time is only the request's share.
        let share = min(1, requestCount / 4)
        let part = share / (1 + share * Double(rowCount - 1))
        latency.add(time, rowCount: rowCount, expectedSlope: all * part)
        bottleneck.add(slowest, rowCount: rowCount, expectedSlope: slowest * part)
        stepCount += 1
        // A drafter that seems slower than the model is not asked, but deserves another try.
        if draftTime > latency.base { draftTime *= 0.98 }
    }

    /// Records that `tokenCount` tokens were generated in `time`.
    mutating func addTokens(_ tokenCount: Int, in time: Double) {
        recentTime = recentTime * StepTimes.memory + time
        recentTokenCount = recentTokenCount * StepTimes.memory + Double(tokenCount)
    }

    mutating func addDraft(time: Double) {
        draftTime = draftTime == 0 ? time : draftTime + (min(time, 3 * draftTime) - draftTime) / 4
    }
}

/// A step's time as a linear function of its token count, fitted to recent steps by least squares.
struct StepTimes: Sendable {
    /// The weight that a sample keeps with each later one.
    static let memory = 0.94
    /// The weight of the expected slope, in squared tokens of variance.
    private static let expectedWeight = 2.0

    /// The time of a step with one token, and what each further token adds.
    private(set) var base = 0.0
    private(set) var slope = 0.0
    /// Weighted sums of 1, x, y, x², xy and the expected slope, where x counts further tokens.
    private var sums = SIMD8<Double>.zero

    func time(rowCount: Int) -> Double { base + slope * Double(rowCount - 1) }

    mutating func add(_ sample: Double, rowCount: Int, expectedSlope: Double) {
        // A failover makes one step take very long, which says nothing about the next.
        let y = base > 0 ? min(sample, 3 * time(rowCount: rowCount)) : sample
        let x = Double(rowCount - 1)
        sums = sums * Self.memory + [1, x, y, x * x, x * y, expectedSlope, 0, 0]
        let (meanX, meanY, expected) = (sums[1] / sums[0], sums[2] / sums[0], sums[5] / sums[0])
        let fitted =
            (sums[4] - sums[1] * meanY + Self.expectedWeight * expected)
            / (sums[3] - sums[1] * meanX + Self.expectedWeight)
        // A token is never free, and never costs more than a step of its own.
        slope = min(max(fitted, expected / 4, meanY / 128), meanY / (1 + meanX))
        base = meanY - slope * meanX
    }
}

/// Corrects a drafter's confidence by how often its tokens have been right, as a shift in log-odds.
struct DraftCalibration: Sendable {
    /// The factor on the odds of every draft.
    private var factor = 1.0
    private var sampleCount = 0
    private var meanConfidence = 0.7
    private var missCount = 0

    /// The probability that a draft which has yet to be made is right.
    var typical: Double { probability(of: meanConfidence) }

    /// Whether drafts have lately been wrong far more often than the drafter expected.
    var isDoubtful: Bool { factor < 0.5 }

    /// Whether so many drafts in a row have been wrong that the drafter seems to be of no use.
    var isHopeless: Bool { missCount >= 8 }

    func probability(of confidence: Double) -> Double {
        let bounded = min(max(confidence, 0.02), 0.99)
        return factor * bounded / (factor * bounded + 1 - bounded)
    }

    mutating func add(confidence: Double, isRight: Bool) {
        let rate = max(0.2, 2 / Double(sampleCount + 4))
        let change = 1 + rate * abs((isRight ? 1 : 0) - probability(of: confidence))
        factor = min(max(isRight ? factor * change : factor / change, 1.0 / 64), 64)
        meanConfidence += (confidence - meanConfidence) / 8
        (sampleCount, missCount) = (sampleCount + 1, isRight ? 0 : missCount + 1)
    }
}
