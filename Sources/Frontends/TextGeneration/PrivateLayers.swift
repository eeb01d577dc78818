public import Engine
import Glibc
import Mailboxes
import MeshNode
import Pipelines
import Platform
public import Primitives
public import Runtime

/// The first and the last layers of a private prompt, which run on this computer: the chain gets
/// what the first ones make of the tokens, and all its rows come back for the last ones.
///
/// They run on the loop's compute thread, so that the loop goes on answering peers.
public final class PrivateLayers {
    private struct Output: Sendable {
        let textNumber: Int
        var step: Step
        let rows: [UInt8]?
    }

    /// What is left for the chain.
    let between: LayerRange
    private let first: LocalStage
    private let last: LocalStage
    private let outputs: Mailbox<Output>
    /// Outputs for an earlier one are void.
    private var textNumber = 0
    /// Of the steps that have not reached the last layers.
    private var resultCounts: [Int] = []
    private var unsent: [Step] = []

    public init(
        first: LocalStage, between: LayerRange, last: LocalStage, on loop: borrowing NodeLoop
    ) {
        (self.first, self.between, self.last) = (first, between, last)
        outputs = Mailbox(capacity: Limits.loopAnswerCount, doorbell: loop.doorbell)
    }

    /// Begins with position 0. Where memory is short, the first step says so.
    func begin(positionLimit: Int, activations: ActivationFormat, on loop: borrowing NodeLoop) {
        (textNumber, resultCounts, unsent) = (textNumber + 1, [], [])
        loop.compute.require { [first, last] in
            for stage in [first, last] {
                try? stage.begin(positionLimit: positionLimit, activations: activations)
            }
        }
    }

    /// Rows of tokens.
    func send(_ step: Step, on loop: borrowing NodeLoop) {
        resultCounts.append(step.resultCount)
        run(step, in: first, on: loop)
    }

    /// Rows that the chain has given back.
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

    /// Sends on what the first layers have made, and returns what the last ones have.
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
