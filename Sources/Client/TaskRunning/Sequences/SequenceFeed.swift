public import Primitives
public import Tasks
public import Workloads

/// Cuts a stream of inputs for an embedding model or reranker into tasks, gives those to a task
/// pool, and returns the outputs in any order. The caller recognizes each input by its tag.
///
/// If a task fails or its result is malformed, this process computes the task's inputs itself.
public final class SequenceFeed<Tag> {
    /// The inputs of one embedding or reranking task, with the tags that identify them.
    private struct Group {
        var inputs: [TokenSequence] = []
        var tags: [Tag] = []
        /// The inputs' size, where 1 is a full task.
        var size = 0.0
    }

    public let model: OpenedSequenceModel
    /// How many inputs of an embedding or reranking job each worker has computed, by its name.
    public private(set) var shares: [String: Int] = [:]
    /// The authorship of the outputs that `next` has last returned.
    public private(set) var authorship = Authorship()
    private var feed: TaskFeed<Group, [[Float]]>
    private var open = Group()
    /// The inputs that no worker will compute, which are left to the calling thread.
    private var leftovers: ArraySlice<(input: TokenSequence, tag: Tag)> = []

    /// Takes over a task pool, which is closed when the feed of inputs is released.
    ///
    /// - Parameter computesLocally: false if a task that no worker takes is an error.
    public init(_ model: OpenedSequenceModel, pool: any TaskPool, computesLocally: Bool = true) {
        self.model = model
        feed = TaskFeed(pool, retry: computesLocally ? .always : .unusableResults) {
            SequenceTask.outputs(in: $1, inputCount: $0.inputs.count, of: model.weights)
        }
    }

    deinit { feed.pool.close() }

    /// Whether the workers of an embedding or reranking job could use more inputs now.
    public var hasRoom: Bool { leftovers.isEmpty && feed.hasRoom }

    /// Whether every input of an embedding or reranking job so far has been answered.
    public var isEmpty: Bool { open.inputs.isEmpty && feed.isEmpty && leftovers.isEmpty }

    /// See `TaskPool.conclude`.
    public func conclude(within time: Interval) -> Bool { feed.pool.conclude(within: time) }

    /// Adds an input to an embedding or reranking job.
    ///
    /// - Parameter remainingCount: about how many inputs follow. Tasks shrink toward the end, so
    ///   that every worker gets several and all finish together (guided self-scheduling,
    ///   Polychronopoulos and Kuck 1987).
    public func add(_ input: TokenSequence, tag: Tag, remainingCount: Int) {
        guard model.weights.fitsInTask([input]) else { return leftovers.append((input, tag)) }
        let size = model.size(of: input)
        if open.size + size > 1 { seal() }
        open.inputs.append(input)
        open.tags.append(tag)
        open.size += size
        let rest = open.size + Double(remainingCount) * open.size / Double(open.inputs.count)
        let wanted = max(TaskSize.smallest, rest / Double(2 * feed.pool.demand))
        if open.size >= min(1, wanted) { seal() }
    }

    /// Returns the embeddings or logits of the next task to finish, or none if no task finishes
    /// within the time.
    public func next(within time: Interval) -> [(tag: Tag, output: Result<[Float], SequenceError>)]
    {
        if hasRoom { seal() }
        feed.submit()
        authorship = Authorship()
        guard leftovers.isEmpty else { return computeLeftovers() }
        guard let (group, outcome, worker) = feed.next(within: time) else { return [] }
        switch outcome {
        case .done(let outputs):
            shares[worker, default: 0] += outputs.count
            authorship = feed.authorship
            return zip(group.tags, outputs).map { ($0, .success($1)) }
        case .failed(.failed(let failure)):
            return group.tags.map { ($0, .failure(.tasks(failure, model: model.name))) }
        case .retryLocally, .failed(.unusable):
            leftovers += zip(group.inputs, group.tags).map { ($0, $1) }
            return []
        }
    }

    /// Computes a few of the inputs that no worker took, so that the caller can soon check for
    /// cancellation again.
    private func computeLeftovers() -> [(tag: Tag, output: Result<[Float], SequenceError>)] {
        var (inputs, tags) = ([TokenSequence](), [Tag]())
        while let (input, tag) = leftovers.first,
            inputs.isEmpty || model.size(of: inputs + [input]) <= TaskSize.smallest
        {
            inputs.append(input)
            tags.append(tag)
            leftovers.removeFirst()
        }
        shares[FinishedTask.thisComputer, default: 0] += inputs.count
        if inputs.count > 1, let outputs = try? model.compute(inputs) {
            return zip(tags, outputs).map { ($0, .success($1)) }
        }
        // The inputs may belong to different requests, so an error must reach only its own.
        return zip(tags, inputs).map { tag, input in
            (tag, Result { () throws(SequenceError) in try model.compute([input])[0] })
        }
    }

    private func seal() {
        guard !open.inputs.isEmpty else { return }
        let group = exchange(&open, with: Group())
        let work = model.weights.work(of: group.inputs)
        feed.add(SequenceTask.bundle(group.inputs, program: model.program, work: work), for: group)
    }
}

/// How large embedding and reranking tasks are.
private enum TaskSize {
    /// The multiply-adds of a full embedding or reranking task: a few seconds on one core.
    static let work = 0x1p36
    /// The smallest fraction of a full task that is worth a round trip to a worker.
    static let smallest = 1.0 / 16
}

extension OpenedSequenceModel {
    /// The share of a full embedding or reranking task that one input takes, by whichever of work,
    /// inputs, tokens or output it uses the most of.
    public func size(of input: TokenSequence) -> Double {
        max(
            Double(weights.work(of: [input])) / TaskSize.work,
            1 / Double(Limits.taskSequenceCount),
            Double(input.ids.count) / Double(Limits.taskTokenCount),
            Double(4 * weights.outputCount) / Double(Limits.sequenceOutputByteCount))
    }

    /// The number of full embedding or reranking tasks that the inputs amount to.
    public func size(of inputs: [TokenSequence]) -> Double {
        inputs.reduce(0) { $0 + size(of: $1) }
    }

    /// Whether a request's inputs are worth cutting into tasks. A task runs on one core, so a few
    /// long inputs are done sooner by all of this computer's threads together.
    public func isWorthSpreading(_ inputs: [TokenSequence]) -> Bool {
        inputs.count >= 2 * threadCount && size(of: inputs) > 1
    }

    /// Computes the embeddings or logits of a request's inputs, in order.
    ///
    /// - Parameters:
    ///   - pool: runs the inputs as tasks, and is then closed. Nil to use this process's threads.
    ///   - concludes: whether to wait for closing checks, which a waiting customer would notice.
    ///   - begin: called with an input's index when its computation starts.
    ///   - check: called often, with the number of finished inputs. It throws to cancel the rest.
    ///   - finished: called with each input's index and output, and again after a recall.
    public func outputs(
        for inputs: [TokenSequence], pool: (any TaskPool)?, concludes: Bool = false,
        begin: (Int) -> Void = { _ in },
        check: (Int) throws(SequenceError) -> Void = { _ in },
        finished: (Int, [Float], Authorship) -> Void = { _, _, _ in }
    ) throws(SequenceError) -> [[Float]] {
        guard let pool else {
            let outputs = try compute(inputs) { batch throws(SequenceError) in
                try check(batch.lowerBound)
                for index in batch { begin(index) }
            }
            for (index, output) in outputs.enumerated() { finished(index, output, Authorship()) }
            return outputs
        }
        var outputs = [[Float]](repeating: [], count: inputs.count)
        let feed = SequenceFeed<Int>(self, pool: pool)
        var authorships = inputs.map { _ in Authorship() }
        var (waiting, doneCount, isRecall) = (Array(inputs.indices)[...], 0, false)
        while doneCount < inputs.count {
            try check(doneCount)
            while feed.hasRoom, let index = waiting.popFirst() {
                if !isRecall { begin(index) }
                feed.add(inputs[index], tag: index, remainingCount: waiting.count)
            }
            for (index, output) in feed.next(within: TaskPools.pollInterval) {
                (outputs[index], authorships[index]) = (try output.get(), feed.authorship)
                finished(index, outputs[index], feed.authorship)
                doneCount += 1
            }
            guard doneCount == inputs.count else { continue }
            while concludes, !feed.conclude(within: TaskPools.pollInterval) { try check(doneCount) }
            waiting = inputs.indices.filter { pool.recalls(authorships[$0]) }[...]
            (doneCount, isRecall) = (doneCount - waiting.count, true)
        }
        return outputs
    }
}
