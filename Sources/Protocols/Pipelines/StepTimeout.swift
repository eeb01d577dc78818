internal import Primitives

/// Estimates a chain's round-trip time per step, and derives the failure detection timeouts from
/// it.
struct StepTimeout: Sendable {
    private var roundTrip = RoundTripEstimator()
    /// How many times the entry has doubled its timeout for a stage's answer while opening a
    /// request.
    private var doublingCount = 0

    /// Adds one step's round-trip time through a chain to the estimate. Following Karn's algorithm,
    /// resent steps are not sampled.
    mutating func add(_ sample: Interval) {
        roundTrip.add(sample)
        doublingCount = 0
    }

    private var expected: Interval {
        roundTrip.isMeasured
            ? roundTrip.smoothed + roundTrip.variation * 4 : PipelineSettings.stepTimeoutInitial
    }

    /// How long the entry waits for a step's result before it queries the status of the chain's
    /// stages.
    var forStep: Interval {
        min(max(expected, PipelineSettings.stepTimeoutLowest), PipelineSettings.stepTimeoutHighest)
    }

    /// The same for a chain on which other clients' steps may be ahead.
    var forQueuedStep: Interval {
        guard roundTrip.isMeasured else { return PipelineSettings.stepTimeoutHighest }
        return min(max(expected, PipelineSettings.askInterval), PipelineSettings.askIntervalHighest)
    }

    /// How long a stage may stay silent after the entry's status query before it counts as lost.
    /// This leaves its transport session time for several retransmissions.
    func forSilence(on path: PathStatus, isOpening: Bool) -> Interval {
        let probes = path.probeTimeout * PipelineSettings.silenceProbeCount
        return max(probes, isOpening ? forAnswer : PipelineSettings.answerTimeoutLowest)
    }

    /// How long the entry waits for an answer from a stage that it has no session with, and so no
    /// round-trip time for. The whole chain's round trip is an upper bound for any one stage.
    var forAnswer: Interval {
        min(
            max(expected * 2, PipelineSettings.answerTimeoutLowest),
            PipelineSettings.answerTimeoutHighest)
            * (1 << doublingCount)
    }

    /// Doubles the entry's timeout for answers from stages, after one failed to answer while a
    /// request was opening.
    mutating func doubleAnswerTime() { doublingCount = min(doublingCount + 1, 3) }
}
