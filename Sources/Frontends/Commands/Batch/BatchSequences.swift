import APIServer
import Gateway
import MeshSession
import Primitives
import Runtime
import TaskRunning
import Tasks
import Workloads

/// Runs the embedding and reranking requests of a batch. Such a request is often a single text, so
/// the inputs of many requests for one model share tasks.
struct BatchSequences {
    /// An embedding or reranking request of a batch whose inputs are being computed.
    private struct Pending {
        var request: BatchRequest
        var call: SequenceCall
        var inputs: [TokenSequence]
        var outputs: [[Float]]
        var missingCount: Int
    }

    private let pools: TaskPools
    private let catalog: SequenceCatalog
    /// The model of a batch's latest embedding or reranking request, which saves searching the
    /// store for the next one.
    private var latest: (name: String, purpose: SequenceModel.Purpose, model: OpenedSequenceModel)?
    private var feeds: [SequenceFeed<(line: Int, index: Int)>] = []
    private var pending: [Int: Pending] = [:]

    init(_ session: SessionLink) {
        pools = TaskPools(sharing: session)
        catalog = SequenceCatalog(session.settings)
    }

    /// Whether all of a batch's embedding and reranking requests so far have their results.
    var isEmpty: Bool { pending.isEmpty }

    /// Whether the workers could use more of a batch's embedding and reranking requests.
    var hasRoom: Bool { feeds.allSatisfy { $0.hasRoom || $0.isEmpty } }

    /// Cancels the unfinished tasks of a batch's embedding and reranking requests.
    mutating func close() { feeds = [] }

    /// Starts an embedding or reranking request of a batch. Returns its result if that is known at
    /// once: for an invalid request, or in a batch that is too small for tasks.
    ///
    /// - Parameter remainingCount: how many of the batch's lines follow.
    mutating func add(
        _ request: BatchRequest, _ call: SequenceCall, line: Int, remainingCount: Int
    ) -> BatchResult? {
        do throws(SequenceError) {
            let model = try model(for: call)
            let inputs = try call.inputs(for: model)
            let size = model.size(of: inputs) * Double(remainingCount + 1)
            guard !inputs.isEmpty, let feed = try feed(for: model, isLarge: size > 1) else {
                let outputs = try model.outputs(for: inputs, pool: nil)
                return request.result(call.reply(model, inputs: inputs, outputs: outputs))
            }
            pending[line] = Pending(
                request: request, call: call, inputs: inputs, outputs: inputs.map { _ in [] },
                missingCount: inputs.count)
            for (index, input) in inputs.enumerated() {
                let rest = (remainingCount + 1) * inputs.count - index - 1
                feed.add(input, tag: (line, index), remainingCount: rest)
            }
            return nil
        } catch {
            return request.result(GatewayError(error))
        }
    }

    /// Waits up to the given time for tasks to finish, and returns the results of the embedding and
    /// reranking requests of a batch that they complete.
    mutating func take(within time: Interval) -> [BatchResult] {
        var results: [BatchResult] = []
        for feed in feeds {
            for (tag, output) in feed.next(within: time / feeds.count) {
                if let result = note(output, at: tag, feed.model) { results.append(result) }
            }
        }
        return results
    }

    private mutating func note(
        _ output: Result<[Float], SequenceError>, at tag: (line: Int, index: Int),
        _ model: OpenedSequenceModel
    ) -> BatchResult? {
        guard var entry = pending.removeValue(forKey: tag.line) else { return nil }
        switch output {
        case .failure(let error): return entry.request.result(GatewayError(error))
        case .success(let numbers): entry.outputs[tag.index] = numbers
        }
        entry.missingCount -= 1
        guard entry.missingCount == 0 else {
            pending[tag.line] = entry
            return nil
        }
        return entry.request.result(
            entry.call.reply(model, inputs: entry.inputs, outputs: entry.outputs))
    }

    private mutating func model(for call: SequenceCall) throws(SequenceError) -> OpenedSequenceModel
    {
        if let latest, latest.name == call.modelName, latest.purpose == call.purpose {
            return latest.model
        }
        let model = try catalog.model(named: call.modelName, for: call.purpose)
        latest = (call.modelName, call.purpose, model)
        return model
    }

    /// The feed of tasks for one of a batch's embedding models or rerankers. Nil if the batch is
    /// too small for one, or has too many other models.
    private mutating func feed(for model: OpenedSequenceModel, isLarge: Bool) throws(SequenceError)
        -> SequenceFeed<(line: Int, index: Int)>?
    {
        if let feed = feeds.first(where: { $0.model.program == model.program }) { return feed }
        guard isLarge, feeds.count < Limits.batchSpreadModelCount else { return nil }
        feeds.append(
            SequenceFeed(model, pool: try pools.open(for: model)))
        return feeds.last
    }
}

extension BatchRequest {
    fileprivate func result(_ reply: GatewayReply) -> BatchResult {
        result(reply.status, reply.text)
    }
}
