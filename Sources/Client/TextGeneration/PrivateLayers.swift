import Engine
import Mailboxes
import MeshNode
import Pipelines
public import Platform
import Primitives
import Runtime
public import Store
import Synchronization
public import Tensors
import Transformers
public import Wire

/// The layers of a model that must run in this process, whatever the mesh offers.
public enum LocalLayers: Sendable {
    case none
    /// A model's first and last layers run in the client's process for privacy, and a chain runs
    /// those in between.
    case ends(PrivateLayers)
    /// The client's own node is the only stage, so nothing about the request leaves the process.
    case all
}

/// The first and last layers of a model, loaded in this process so that peers see only activations
/// from the middle of the model. All responses of that model share them.
///
/// They run outside the chain, because a node holds one range of layers and appears in a chain
/// once.
public final class PrivateLayers: Sendable {
    /// The middle layers of a model, which a chain of peers runs while the private first and last
    /// layers stay in this process.
    let between: LayerRange
    fileprivate let first: LocalStage
    fileprivate let last: LocalStage
    private let sequenceCount = Atomic<UInt64>(0)

    /// Loads a model's first and last `count` layers to run privately in this process. Throws if
    /// one is missing from the store or damaged.
    ///
    /// - Parameter cacheByteLimit: the memory for the KV caches of both ends together.
    public init(
        count: Int, of model: ModelManifest, in store: ModelStore, kernels: Kernels,
        pool: ThreadPool, cacheByteLimit: Int
    ) throws {
        func load(_ layers: LayerRange) throws -> LocalStage {
            try LocalStage(
                layers, of: model, in: store, kernels: kernels, pool: pool,
                cacheByteLimit: cacheByteLimit / 2)
        }
        between = LayerRange(count, model.layerCount - count)
        first = try load(LayerRange(0, between.lower))
        last = try load(LayerRange(between.upper, model.layerCount))
    }

    fileprivate func newSequence() -> UInt64 { sequenceCount.add(1, ordering: .relaxed).newValue }
}

/// Passes the steps of one response through a model's private layers: embeddings through the first
/// layers on their way to the chain, and the chain's output through the last layers.
///
/// The layers run on the loop's compute thread, so that the loop keeps responding to peers. A
/// response queues one step there at a time, so that concurrent responses take turns.
final class PrivateSequence {
    private let layers: PrivateLayers
    private let number: UInt64
    private let positionLimit: Int
    private let precision: Precision
    private let customer: CustomerID
    /// Steps that the compute thread has run through the private first or last layers; nil for one
    /// that did not fit in memory.
    private let outputs: Mailbox<Step?>
    /// Steps that wait for the compute thread to run them through private layers. Those for the
    /// model's last layers have `isLast` set.
    private var queued: [Step] = []
    /// Steps that have passed the private first layers, and wait because the chain has too many in
    /// flight.
    private var unsent: [Step] = []
    /// For each step that has yet to reach the private last layers, how many of its tokens need
    /// logits. The oldest step comes first.
    private var resultCounts: [Int] = []
    private var isComputing = false
    private var hasCaches = false

    init(
        _ layers: PrivateLayers, positionLimit: Int, precision: Precision,
        customer: CustomerID, on loop: borrowing NodeLoop
    ) {
        self.customer = customer
        (self.layers, self.positionLimit, self.precision) = (layers, positionLimit, precision)
        number = layers.newSequence()
        outputs = Mailbox(capacity: 1, doorbell: loop.doorbell)
    }

    /// Access to the response's KV cache in the last private layers.
    var cacheAccess: SharedCacheAccess {
        { [layers, number] in layers.last.lendCache(of: number, to: $0) }
    }

    /// Queues a step of embedded tokens for the first private layers.
    func send(_ step: Step) {
        resultCounts.append(step.resultCount)
        queued.append(step)
    }

    /// Queues activations that the chain returned, to run them through the model's private last
    /// layers.
    func receive(_ result: Step) {
        var step = result
        (step.isLast, step.resultCount) = (true, resultCounts.removeFirst())
        queued.append(step)
    }

    /// Sends the first private layers' output to the chain and starts the next queued step. Returns
    /// a step that has passed the last layers, if there is one.
    func advance(on loop: inout NodeLoop) throws(AnswerError) -> Step? {
        var done: Step?
        if let output = outputs.next() {
            isComputing = false
            guard let output else { throw .privateCacheFull }
            guard Step.isFinite(output.rows) else { throw .generation(.notFinite(nodes: [])) }
            if output.isLast { done = output } else { unsent.append(output) }
        }
        while let step = unsent.first {
            let isSent = loop.with { node, now, outbox in
                node.step(
                    step.request, position: step.position, rowCount: step.rowCount,
                    resultCount: step.rowCount, rows: step.rows,
                    settledPosition: step.settledPosition, at: now, into: &outbox)
            }
            guard isSent else { break }
            unsent.removeFirst()
        }
        computeNext(on: loop)
        return done
    }

    /// Hands the oldest step that waits for private layers to the compute thread. If that thread's
    /// queue is full, the step stays queued until another job's result wakes the event loop.
    private func computeNext(on loop: borrowing NodeLoop) {
        guard !isComputing, let step = queued.first else { return }
        let stage = step.isLast ? layers.last : layers.first
        isComputing = loop.compute.submit {
            [outputs, number, positionLimit, precision, customer] in
            // If the KV cache can't be allocated, the step reports the error.
            if step.position == 0 {
                try? stage.begin(
                    number, first: step, positionLimit: positionLimit, precision: precision,
                    customer: customer)
            }
            var output = step
            guard let rows = stage.run(step, in: number) else { return outputs.require(nil) }
            output.rows = rows
            outputs.require(output)
        }
        guard isComputing else { return }
        queued.removeFirst()
        hasCaches = true
    }

    /// Frees the response's KV caches in the private layers.
    func end(on loop: borrowing NodeLoop) {
        guard hasCaches else { return }
        loop.compute.require { [layers, number] in
            layers.first.end(number)
            layers.last.end(number)
        }
    }
}
