internal import Primitives

/// Where the latest steps of a request started, from which its entry finds the step at which a
/// replacement stage resumes.
///
/// A replacement gets the rows before that step as replays, in their latest form. Neither a step
/// that it reruns nor a future one may therefore start before it.
struct StepHistory: Sendable {
    private var starts: [(index: Int, position: Int)] = []
    /// No future step starts below this position.
    private var settledPosition = 0
    /// The index of the latest tentative step, or -1.
    private(set) var lastTentativeIndex = -1

    mutating func add(_ step: Step) {
        if starts.count == Limits.stepsQueued { starts.removeFirst() }
        starts.append((step.index, step.position))
        settledPosition = step.settledPosition ?? step.position
        if settledPosition < step.position { lastTentativeIndex = step.index }
    }

    /// The latest step up to `index` at which a stage can resume, or nil before the first step.
    func resumePoint(notAfter index: Int) -> (index: Int, position: Int)? {
        var lowest = settledPosition
        for start in starts.reversed() {
            if start.index <= index, start.position <= lowest { return start }
            lowest = min(lowest, start.position)
        }
        return starts.first
    }
}
