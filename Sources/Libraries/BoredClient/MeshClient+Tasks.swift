import BoredInference
import Chats
import Generating
import Identity
import MeshSession
import Platform
import Primitives
import Synchronization
import TaskRunning
import Tasks
import Workloads

extension MeshClient {
    /// Computes the embedding of each text, in order. A long list is shared with the nodes that
    /// have the model. Throws `CancellationError` if the task is canceled, and `BoredError` for any
    /// other failure, such as a text that exceeds the model's context.
    ///
    /// - Parameter model: the name or digest of an embedding model in the client's library.
    public func embed(_ texts: [String], model: String) async throws -> [[Float]] {
        try await onThread { [sequenceModels, session = service.session] isCanceled in
            let opened = try sequenceModels.model(named: model, for: .embedding)
            let inputs = try opened.inputs(for: EmbeddingRequest(model: model, texts: texts))
            let pool =
                opened.isWorthSpreading(inputs)
                ? try TaskPools(sharing: session).open(for: opened) : nil
            return try opened.outputs(
                for: inputs, pool: pool,
                check: { _ throws(SequenceError) in if isCanceled() { throw .canceled } })
        }
    }

    /// Runs a job's program for each index, on the nodes whose owners allow it with `--jobs`.
    /// Throws `CancellationError` if the task is canceled, and `BoredError` if no node takes the
    /// job, its first tasks all fail, or a node whose outputs went unchecked has been convicted.
    ///
    /// - Parameter onOutput: receives the tasks' outputs in any order, one at a time, on a thread
    ///   of the job. No more tasks are handed out while it runs.
    public func run(
        _ job: MeshJob, each indexes: some Sequence<Int> & Sendable,
        onOutput: @escaping @Sendable (MeshJob.TaskOutput) -> Void
    ) async throws {
        try await onThread { [session = service.session] isCanceled in
            var task = WebAssemblyTask(
                module: Blob(job.module), arguments: job.arguments, input: job.input.map(Blob.init))
            let entries = try job.files.map { path, bytes in
                guard let entry = FileArchive.Entry(path: path, bytes: bytes[...]) else {
                    throw BoredError(
                        .invalidArgument, "'\(path)' is not a relative path that a task can have.")
                }
                return entry
            }
            task.sharedFiles = FileArchive(entries).canonical.map { Blob($0.encoded) }
            let pool = try TaskPools(sharing: session).open(for: task)
            defer { pool.close() }
            var run = JobRun(task, indexes: indexes, isSequence: false)
            let ending: JobRun.Ending
            var unchecked: [(index: Int, origin: Authorship)] = []
            do {
                ending = try run.run(on: pool, isInterrupted: isCanceled) { event in
                    if case .succeeded(let index, _, _, let origin) = event,
                        !origin.unchecked.isEmpty
                    {
                        unchecked.append((index, origin))
                    }
                    if let output = MeshJob.TaskOutput(event) { onOutput(output) }
                }
            } catch let error as JobError {
                throw BoredError(error, publisher: session.settings.storeKeys.signingKey)
            }
            if ending == .abandoned {
                throw BoredError(.other, "Every task of the job so far has failed.")
            }
            let recalled = unchecked.filter { pool.recalls($0.origin) }.map(\.index).sorted()
            guard recalled.isEmpty else {
                throw BoredError(
                    .other, "A node has signed a wrong result. Run its tasks again: \(recalled)")
            }
        }
    }

    /// Runs blocking work on a thread of its own, which keeps Swift's cooperative threads free.
    private func onThread<Value: Sendable>(
        _ body: @escaping @Sendable (_ isCanceled: () -> Bool) throws -> Value
    ) async throws -> Value {
        let cancellation = Cancellation()
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                do throws(SystemError) {
                    try PlainThread(name: "bored-tasks") {
                        continuation.resume(returning: Result { try body { cancellation.isSet } })
                    }.detach()
                } catch {
                    continuation.resume(returning: .failure(error))
                }
            }
        } onCancel: {
            cancellation.set()
        }
        // The session has to outlive the work.
        withExtendedLifetime(self) {}
        try Task.checkCancellation()
        if case .failure(let error as SequenceError) = result {
            throw BoredError(.init(error), error.description)
        }
        return try BoredError.catching { try result.get() }
    }
}

/// Tells a thread that the task which waits for it has been canceled.
private final class Cancellation: Sendable {
    private let flag = Atomic(false)

    var isSet: Bool { flag.load(ordering: .relaxed) }

    func set() { flag.store(true, ordering: .relaxed) }
}

extension MeshJob.TaskOutput {
    fileprivate init?(_ event: JobRun.Event) {
        switch event {
        case .started, .waiting, .stalled: return nil
        case .succeeded(let index, let result, _, _):
            self.init(index: index, result: .success(Array(result.output)))
            for entry in result.files.entries where !entry.isDirectory {
                files[entry.path] = Array(entry.bytes)
            }
            standardError = Array(result.errorOutput)
        case .failed(let index, let failure, _):
            self.init(
                index: index, result: .failure(BoredError(.other, "Task \(index) \(failure).")))
            if case .program(let result) = failure { standardError = Array(result.errorOutput) }
        }
    }
}

extension BoredError {
    fileprivate init(_ error: JobError, publisher: PublicKey) {
        switch error {
        case .invalid(let reason): self.init(.invalidArgument, "Cannot run the job: \(reason).")
        case .noWorker(.busy):
            self.init(.busy, "Every node that would run this job is busy or in use.")
        case .noWorker:
            self.init(
                .unavailable,
                "No node took this job. A node needs the package bored-jobs, and its owner has to "
                    + "allow the job, for example with bored node --jobs \(publisher).")
        case .noSecondWorker:
            self.init(.unavailable, "No second node was available to confirm a result.")
        }
    }
}
