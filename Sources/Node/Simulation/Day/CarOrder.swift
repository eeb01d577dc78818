internal import Pipelines
internal import Primitives

/// An order that a simulated car's engine is working on.
struct CarOrder {
    /// The tokens that the engine reports at a time. Reporting each would slow the simulation.
    private static let reportCount = 16

    private let order: GenerationOrder
    /// The tokens that the order will generate.
    private let tokens: [Int]
    /// How many of them the order expects.
    private let expectedCount: Int
    private var position: Int
    private var reportedCount = 0

    /// - Parameter response: All tokens that follow the order's prompt.
    init(_ order: GenerationOrder, response: [Int]) {
        (self.order, position) = (order, order.position)
        tokens = Array(response.dropFirst(order.ids.count - order.promptCount))
        expectedCount = zip(tokens, order.expectedIDs).prefix { $0 == $1 }.count
    }

    private var generatedCount: Int { max(0, position - order.ids.count + 1) }
    var isFinished: Bool { generatedCount == tokens.count }

    /// The next step, without activations.
    var nextStep: Step {
        var count = order.ids.count - position
        if count > Limits.promptLastStepRowCount {
            // A real prompt's steps shrink in this way.
            let wanted = count / Limits.promptStepDivisor + Limits.promptStepAddedRowCount
            count = min(
                Limits.promptStepRowCount, count, wanted - wanted % Limits.promptPassRowCount)
        } else if count <= 0 {
            let draftCount = min(expectedCount, tokens.count - 1) - generatedCount
            count = min(1 + max(0, draftCount), Limits.shortStepRowCount)
        }
        var step = Step(
            request: order.request, index: 0, position: position, rowCount: count, resultCount: 0,
            rows: [])
        step.isLast = true
        return step
    }

    /// Notes that a step has run, and returns the progress if a report is due.
    mutating func advance(by step: Step) -> GenerationProgress? {
        position += step.rowCount
        var progress = GenerationProgress(position: position, isLast: isFinished)
        progress.isFinished = isFinished
        guard
            progress.isLast || position <= order.ids.count
                || generatedCount - reportedCount >= Self.reportCount
        else { return nil }
        progress.tokens = Array(
            tokens[exchange(&reportedCount, with: generatedCount)..<generatedCount])
        return progress
    }
}
