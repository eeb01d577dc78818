public import Engine
import Glibc
import Mailboxes
import MeshNode
import Pipelines
import Platform
public import Primitives
public import Runtime

/// Runs the first and last layers of a private prompt on this computer. The chain receives the
/// output of the first layers, and returns the activations of every token for the last layers.
///
/// The layers run on the loop's compute thread, so that the loop keeps responding to peers.
public final class PrivateLayers {
    /// The result of running a step through local layers. `rows` is nil on failure.
    private struct Output: Sendable {
        let textNumber: Int
        var step: Step
        let rows: [UInt8]?
    }

    /// The layers that the chain runs.
    let between: LayerRange
    private let first: LocalStage
    private let last: LocalStage
    private let outputs: Mailbox<Output>
    /// Identifies the current sequence. Outputs of earlier ones are discarded.
    private var textNumber = 0
    /// The result counts of the steps that have not yet reached the last layers.
    private var resultCounts: [Int] = []
    private var unsent: [Step] = []

    public init(
        first: LocalStage, between: LayerRange, last: LocalStage, on loop: borrowing NodeLoop
    ) {
        (self.first, self.between, self.last) = (first, between, last)
        outputs = Mailbox(capacity: Limits.loopAnswerCount, doorbell: loop.doorbell)
    }

    /// Starts a new sequence at position 0. If memory is short, the first step reports the error.
    func begin(positionLimit: Int, activations: ActivationFormat, on loop: borrowing NodeLoop) {
        (textNumber, resultCounts, unsent) = (textNumber + 1, [], [])
        loop.compute.require { [first, last] in
            for stage in [first, last] {
                try? stage.begin(positionLimit: positionLimit, activations: activations)
            }
        }
    }

    /// Runs embedded tokens through the first layers.
    func send(_ step: Step, on loop: borrowing NodeLoop) {
        resultCounts.append(step.resultCount)
        run(step, in: first, on: loop)
    }

    /// Runs activations returned by the chain through the last layers.
    func receive(_ result: Step, on loop: borrowing NodeLoop) {
        var step = result
        (step.isLast, step.resultCount) = (true, resultCounts.removeFirst())
        run(step, in: last, on: loop)
    }

    private func run(_ step: Step, in stage: LocalStage, on loop: borrowing NodeLoop) {
        loop.compute.require { [outputs, textNumber] in
            outputs.require(Output(textNumber: textNumber, step: step, rows: stage.run(step)))
        }
    }

    /// Sends the first layers' output to the chain, and returns the last layers' output.
    func advance(on loop: inout NodeLoop) throws(AnswerError) -> [Step] {
        var done: [Step] = []
        for var output in outputs.takeAll() where output.textNumber == textNumber {
            guard let rows = output.rows else {
                throw .system(SystemError(code: ENOMEM, call: "the private layers"))
            }
            output.step.rows = rows
            if output.step.isLast { done.append(output.step) } else { unsent.append(output.step) }
        }
        while let step = unsent.first {
            let isSent = loop.with { node, now, outbox in
                node.step(
                    step.request, position: step.position, rowCount: step.rowCount,
                    resultCount: step.rowCount, rows: step.rows, at: now, into: &outbox)
            }
            guard isSent else { break }
            unsent.removeFirst()
        }
        return done
    }
}
