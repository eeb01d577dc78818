import Gateway
import Generating
import Primitives
import TaskRunning
import Tasks
import Workloads

/// Runs the embedding and reranking requests of a batch. Such a request is often a single text, so
/// the inputs of many requests for one model share tasks.
struct BatchSequences {
    typealias Ended = (item: BatchItem, reply: Result<GatewayReply, GatewayError>)
    private typealias Tag = (attempt: Int, index: Int)

    /// A request whose inputs are being computed.
    private struct Pending {
        var item: BatchItem
        var call: SequenceCall
        var inputs: [TokenSequence]
        var outputs: [[Float]]
        var missingCount: Int
    }

    private let client: BatchClient
    private let pools: TaskPools
    /// The model of the latest request, which saves searching the store for the next one.
    private var latest: (digest: String, model: OpenedSequenceModel)?
    private var feeds: [SequenceFeed<Tag>] = []
    private var pending: [Int: Pending] = [:]
    private var attemptCount = 0

    init(_ client: BatchClient) {
        self.client = client
        pools = TaskPools(sharing: client.service.session, for: client.principal.id)
    }

    /// Whether all requests so far have their results.
    var isEmpty: Bool { pending.isEmpty }

    /// Whether the workers could use more requests.
    var hasRoom: Bool { feeds.allSatisfy { $0.hasRoom || $0.isEmpty } }

    /// Runs the workers' closing checks, and returns whether they have ended.
    func conclude() -> Bool { feeds.count { !$0.conclude(within: .zero) } == 0 }

    /// Cancels the unfinished requests, and returns them.
    mutating func close() -> [BatchItem] {
        feeds = []
        return exchange(&pending, with: [:]).values.map(\.item)
    }

    /// Starts a request. Returns its reply at once in a batch that is too small for tasks.
    ///
    /// - Parameter remainingCount: how many of the batch's requests follow.
    mutating func add(
        _ item: BatchItem, _ call: SequenceCall, model digest: String, remainingCount: Int
    ) throws(GatewayError) -> GatewayReply? {
        let model =
            if let latest, latest.digest == digest { latest.model } else {
                try client.sequenceModel(digest, call.purpose)
            }
        latest = (digest, model)
        let inputs: [TokenSequence]
        do { inputs = try call.inputs(for: model) } catch { throw GatewayError(error) }
        try item.meter?.reserve(
            prompts: inputs.map(\.ids.count), responseCount: 0, model: model.name)
        do throws(SequenceError) {
            let size = model.size(of: inputs) * Double(remainingCount + 1)
            guard !inputs.isEmpty, let feed = try feed(for: model, isLarge: size > 1) else {
                let outputs = try model.outputs(for: inputs, pool: nil)
                return call.reply(model, inputs: inputs, outputs: outputs)
            }
            attemptCount += 1
            pending[attemptCount] = Pending(
                item: item, call: call, inputs: inputs, outputs: inputs.map { _ in [] },
                missingCount: inputs.count)
            for (index, input) in inputs.enumerated() {
                let rest = (remainingCount + 1) * inputs.count - index - 1
                feed.add(input, tag: (attemptCount, index), remainingCount: rest)
            }
            return nil
        } catch { throw GatewayError(error) }
    }

    /// Waits up to the given time for tasks to finish, and returns the requests that they end.
    mutating func take(within time: Interval) -> [Ended] {
        feeds.flatMap { feed in
            feed.next(within: time / feeds.count).compactMap { note($1, at: $0, feed) }
        }
    }

    private mutating func note(
        _ output: Result<[Float], SequenceError>, at tag: Tag, _ feed: SequenceFeed<Tag>
    ) -> Ended? {
        guard var entry = pending.removeValue(forKey: tag.attempt) else { return nil }
        switch output {
        case .failure(let error): return (entry.item, .failure(GatewayError(error)))
        case .success(let numbers): entry.outputs[tag.index] = numbers
        }
        entry.missingCount -= 1
        entry.item.authorship.add(feed.authorship)
        guard entry.missingCount == 0 else {
            pending[tag.attempt] = entry
            return nil
        }
        let reply = entry.call.reply(feed.model, inputs: entry.inputs, outputs: entry.outputs)
        return (entry.item, .success(reply))
    }

    /// The feed of tasks for a model. Nil if the batch is too small for one, or has too many other
    /// models.
    private mutating func feed(for model: OpenedSequenceModel, isLarge: Bool) throws(SequenceError)
        -> SequenceFeed<Tag>?
    {
        if let feed = feeds.first(where: { $0.model.program == model.program }) { return feed }
        guard isLarge, feeds.count < Limits.batchSpreadModelCount else { return nil }
        feeds.append(SequenceFeed(model, pool: try pools.open(for: model)))
        return feeds.last
    }
}
