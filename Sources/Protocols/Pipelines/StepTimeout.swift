internal import Primitives

/// Estimates a chain's round-trip time per step, and derives the failure detection timeouts from
/// it.
struct StepTimeout: Sendable {
    private var roundTrip = RoundTripEstimator()
    /// How many times the answer timeout has been doubled.
    private var doublingCount = 0

    /// Adds the round-trip time of an undisturbed step. Following Karn's algorithm, resent steps
    /// are not sampled.
    mutating func add(_ sample: Interval) {
        roundTrip.add(sample)
        doublingCount = 0
    }

    private var expected: Interval {
        roundTrip.isMeasured
            ? roundTrip.smoothed + roundTrip.variation * 4 : PipelineSettings.stepTimeoutInitial
    }

    /// How long a step may take before the stages are queried.
    var forStep: Interval {
        min(max(expected, PipelineSettings.stepTimeoutLowest), PipelineSettings.stepTimeoutHighest)
    }

    /// How long a queried stage may stay silent before it is lost. This allows its session several
    /// probes.
    func forSilence(on path: PathStatus, isOpening: Bool) -> Interval {
        let probes = path.probeTimeout * PipelineSettings.silenceProbeCount
        return max(probes, isOpening ? forAnswer : PipelineSettings.answerTimeoutLowest)
    }

    /// The silence timeout for a stage without a session, whose path is unknown. The whole chain's
    /// round trip is an upper bound for any one stage.
    var forAnswer: Interval {
        min(
            max(expected * 2, PipelineSettings.answerTimeoutLowest),
            PipelineSettings.answerTimeoutHighest)
            * (1 << doublingCount)
    }

    /// Backs off after a stage failed to answer while a request was opening.
    mutating func doubleAnswerTime() { doublingCount = min(doublingCount + 1, 3) }
}
