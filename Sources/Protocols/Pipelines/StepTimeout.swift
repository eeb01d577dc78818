internal import Primitives

/// How long a chain takes for a step, and with it how long to wait before asking what became of
/// one.
struct StepTimeout: Sendable {
    private var roundTrip = RoundTripEstimator()
    /// How often the time for an answer was doubled.
    private var doublingCount = 0

    /// Counts a step that went through the chain undisturbed (Karn's rule leaves out those that
    /// were sent again).
    mutating func add(_ sample: Interval) {
        roundTrip.add(sample)
        doublingCount = 0
    }

    private var expected: Interval {
        roundTrip.isMeasured
            ? roundTrip.smoothed + roundTrip.variation * 4 : PipelineSettings.stepTimeoutInitial
    }

    /// After so long without anything the stages are asked.
    var forStep: Interval {
        min(max(expected, PipelineSettings.stepTimeoutLowest), PipelineSettings.stepTimeoutHighest)
    }

    /// An asked stage is lost after this much silence: time for several probes of its session.
    func forSilence(on path: PathStatus, isOpening: Bool) -> Interval {
        let probes = path.probeTimeout * PipelineSettings.silenceProbeCount
        return max(probes, isOpening ? forAnswer : PipelineSettings.answerTimeoutLowest)
    }

    /// The same for a stage without a session, whose path is unknown. No stage is farther away
    /// than the whole chain is long.
    var forAnswer: Interval {
        min(
            max(expected * 2, PipelineSettings.answerTimeoutLowest),
            PipelineSettings.answerTimeoutHighest)
            * (1 << doublingCount)
    }

    /// Nobody answered in time, at the beginning of a request.
    mutating func doubleAnswerTime() { doublingCount = min(doublingCount + 1, 3) }
}
