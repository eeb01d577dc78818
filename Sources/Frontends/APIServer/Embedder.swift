import Gateway
import MeshSession
import Platform
import Primitives
import Synchronization
import TaskRunning
import Wire
import Workloads

/// Serves the API server's embedding and reranking requests with models from the local store.
///
/// One thread computes the small requests in order. Large ones go to other threads, which cut them
/// into tasks for this computer and the mesh, so they never hold up a small one.
final class Embedder: Sendable {
    /// An embedding or reranking request, with whom to charge and where to send the reply.
    struct Job: Sendable {
        var id: ClientRequestID
        /// The HTTP client's identity for fair scheduling.
        var client: String
        var call: SequenceCall
        var principal: Principal
        var meter: UsageMeter?
        /// The mesh client through which a large embedding or reranking request finds workers.
        var session: SessionLink
        var complete: @Sendable (Result<GatewayReply, GatewayError>) -> Void
    }

    /// The queue of large embedding and reranking requests, which several threads serve.
    private final class Backlog: Sendable {
        let queue = Mutex(FairQueue<(id: ClientRequestID, run: @Sendable () -> Void)>())

        func runNext() -> ComputeRound {
            guard let job = queue.withLock({ $0.next() }) else { return .rest }
            job.run()
            return .again
        }
    }

    private let catalog: SequenceCatalog
    /// Copies a model from another computer. Requests for the same one wait for the first.
    private let copyModel: Mutex<@Sendable (String) throws -> Void>
    private let backlog: Backlog
    private let smallThread: WorkerThread
    private let largeThreads: [WorkerThread]
    /// The embedding and reranking requests whose clients still wait for a reply.
    private let wanted = Mutex<Set<ClientRequestID>>([])

    init(_ settings: ClientSettings, copyModel: @escaping @Sendable (String) throws -> Void) throws
    {
        self.copyModel = Mutex(copyModel)
        let backlog = Backlog()
        self.backlog = backlog
        catalog = SequenceCatalog(settings)
        smallThread = try WorkerThread(name: "bored-embed")
        largeThreads = try (0..<Limits.largeSequenceCallCount).map { _ in
            try WorkerThread(name: "bored-spread", capacity: 1) { backlog.runNext() }
        }
    }

    /// Cancels all embedding and reranking requests, and waits for their threads to exit.
    func finish() {
        wanted.withLock { $0 = [] }
        smallThread.finish()
        for thread in largeThreads { thread.finish() }
    }

    /// Queues an embedding or reranking request. Its callback gets the result once, unless the
    /// request is canceled first.
    func begin(_ job: Job) {
        wanted.withLock { _ = $0.insert(job.id) }
        guard job.call.byteCount <= Limits.smallSequenceCallByteCount else {
            return postpone(job)
        }
        if !smallThread.submit({ self.run(job, isInBacklog: false) }) { end(job, .failure(.full)) }
    }

    /// Stops the embedding or reranking request of a client that has disconnected.
    func cancel(_ id: ClientRequestID) {
        guard wanted.withLock({ $0.remove(id) }) != nil else { return }
        backlog.queue.withLock { $0.removeAll { $0.id == id } }
    }

    private func postpone(_ job: Job) {
        let cost = job.call.byteCount
        let isTaken = backlog.queue.withLock { queue in
            // Anyone but the owner gets a place only while it holds fewer than remain free.
            let held = job.principal == .owner ? 0 : queue.count(of: job.client)
            guard held < Limits.waitingSequenceCallCount - queue.jobs.count else { return false }
            queue.add((job.id, { self.run(job, isInBacklog: true) }), of: job.client, cost: cost)
            return true
        }
        guard isTaken else { return end(job, .failure(.full)) }
        for thread in largeThreads { thread.wake() }
    }

    private func run(_ job: Job, isInBacklog: Bool) {
        let customer = job.meter?.customer
        if !job.principal.isCustomer, catalog.lacks(job.call.modelName) {
            guard isInBacklog else { return postpone(job) }
            do { try copyModel.withLock { try $0(job.call.modelName) } } catch {
                return end(job, .failure(GatewayError(.busy(retryAfter: 5), "\(error)")))
            }
        }
        do throws(SequenceError) {
            try checkIsWanted(job)
            let model = try catalog.model(named: job.call.modelName, for: job.call.purpose) {
                customer?.mayUse(model: $0.name, digest: $0.digest.description) ?? true
            }
            let inputs = try job.call.inputs(for: model)
            guard isInBacklog || inputs.count == 1 || model.size(of: inputs) <= 1 else {
                return postpone(job)
            }
            do throws(GatewayError) {
                try job.meter?.reserve(
                    prompts: inputs.map(\.ids.count), responseCount: 0, model: model.name)
            } catch {
                return end(job, .failure(error))
            }
            let outputs = try compute(inputs, model, job)
            job.meter?.report(ServedTokens(inputCount: inputs.tokenCount))
            end(job, .success(job.call.reply(model, inputs: inputs, outputs: outputs)))
        } catch {
            end(job, .failure(GatewayError(error, for: customer)))
        }
    }

    private func compute(_ inputs: [TokenSequence], _ model: OpenedSequenceModel, _ job: Job)
        throws(SequenceError) -> [[Float]]
    {
        let pool =
            model.isWorthSpreading(inputs)
            ? try TaskPools(sharing: job.session, for: job.principal.id).open(
                for: model) : nil
        return try model.outputs(
            for: inputs, pool: pool, begin: { job.meter?.begin(prompt: $0) },
            check: { _ throws(SequenceError) in try checkIsWanted(job) })
    }

    private func checkIsWanted(_ job: Job) throws(SequenceError) {
        guard wanted.withLock({ $0.contains(job.id) }) else { throw .canceled }
    }

    private func end(_ job: Job, _ result: Result<GatewayReply, GatewayError>) {
        if wanted.withLock({ $0.remove(job.id) }) != nil { job.complete(result) }
    }
}

extension GatewayError {
    fileprivate static let full = GatewayError(
        .busy(retryAfter: 5), "Too many embedding requests are queued.")
}
