import Gateway
import Generating
import HTTP
import JSON
import MeshSession
import Platform
import Primitives
import Trust

/// Serves `/v1/files` and `/v1/batches`, on a thread that may wait for the disk.
final class BatchAPI: Sendable {
    struct Request: Sendable {
        let route: BatchRoute
        /// The file or batch that the path names.
        let id: String
        let call: GatewayCall
        let query: String?
        let caller: Caller
    }

    enum Reply: Sendable {
        case json(String)
        case file(FileDownload)
    }

    private let queue: BatchQueue
    private let queueThread: WorkerThread
    private let worker: FairWorker

    /// Starts the threads, which resume any open batches.
    init(_ settings: GatewaySettings, _ service: AnswerService, _ metrics: SharedMetrics) throws {
        let queue = BatchQueue(settings, service, metrics)
        self.queue = queue
        worker = try FairWorker(
            jobLimit: Limits.httpConnectionCount, byteLimit: Limits.httpUploadsByteCount)
        queueThread = try WorkerThread(name: "bored-batches") { queue.round() }
    }

    var metrics: BatchMetrics { queue.metrics }

    /// Stops the running batches, so that the server's last responses have the mesh to themselves.
    func stop() { queue.stop() }

    func finish() {
        stop()
        worker.finish()
        queueThread.finish()
        queue.join()
    }

    func begin(
        _ request: Request, _ id: ClientRequestID,
        complete: @escaping @Sendable (Result<Reply, GatewayError>) -> Void
    ) throws(GatewayError) {
        let principal = try request.caller.principal()
        let isTaken = worker.submit(id, of: "\(principal.id)", byteCount: request.call.body.count) {
            [self] in
            let result = Result { try reply(to: request, BatchStore(in: queue.folder)) }
            complete(result.mapError { $0 as? GatewayError ?? GatewayError(.failed, "\($0)") })
        }
        guard isTaken else { throw .tooManyRequests }
    }

    private func reply(to request: Request, _ store: BatchStore) throws -> Reply {
        let (id, principal) = (request.id, try request.caller.principal())
        let convictions = queue.service.session.convictions
        switch request.route {
        case .upload: return .json(try upload(FileUpload(request.call), of: principal, store).json)
        case .listFiles:
            let query = try ListQuery(request.query, standardLimit: 10_000, maximum: 10_000)
            return .json(
                query.page(of: try store.files(of: principal, on: query).map { ($0.id, $0.json) }))
        case .file: return .json(try file(id, of: principal, store).json)
        case .content:
            let file = try file(id, of: principal, store)
            return .file(try FileDownload(store.path(of: file.id), byteCount: file.byteCount))
        case .deleteFile:
            try store.deleteFile(file(id, of: principal, store))
            return .json(#"{"id":\#(JSONText.quoted(id)),"object":"file","deleted":true}"#)
        case .create: return .json(try create(request, store).json)
        case .listBatches:
            let query = try ListQuery(request.query, standardLimit: 20, maximum: 100)
            let batches = try store.batches(of: principal, on: query)
            return .json(
                query.page(of: try batches.map { ($0.id, try store.json(of: $0, by: convictions)) })
            )
        case .batch, .cancel:
            guard let batch = try store.batch(id, of: principal) else {
                throw GatewayError.missing("batch", id)
            }
            let latest = request.route == .cancel ? try cancel(batch, store) : batch
            return .json(try store.json(of: latest, by: convictions))
        }
    }

    private func file(_ id: String, of principal: Principal, _ store: BatchStore) throws
        -> StoredFile
    {
        guard let file = try store.file(id, of: principal) else {
            throw GatewayError.missing("file", id)
        }
        return file
    }

    private func upload(_ upload: FileUpload, of principal: Principal, _ store: BatchStore) throws
        -> StoredFile
    {
        let (held, bytes) = (try store.holdings(of: principal), upload.bytes)
        guard held.fileCount < Limits.storedFileCountPerKey,
            held.byteCount + bytes.count <= Limits.storedByteCountPerKey
        else { throw GatewayError.storageFull }
        guard Files.spareByteCount(at: store.folder) ?? .max > bytes.count else {
            throw GatewayError(
                .unavailable, "The server's disk is nearly full. Free up some space.")
        }
        let id = try store.addFile(named: upload.name, purpose: "batch", of: principal) { file in
            for start in stride(from: 0, to: bytes.count, by: 1 << 20) {
                try file.append(Array(bytes.dropFirst(start).prefix(1 << 20)))
            }
        }
        try store.publish(file: id, lifeSeconds: upload.lifeSeconds)
        return try file(id, of: principal, store)
    }

    private func create(_ request: Request, _ store: BatchStore) throws -> StoredBatch {
        let (new, principal) = (try NewBatch(request.call.body), try request.caller.principal())
        guard try file(new.fileID, of: principal, store).purpose == "batch" else {
            throw GatewayError(
                .invalidRequest,
                "That file holds results. Upload requests with the purpose 'batch'.",
                parameter: "input_file_id")
        }
        let held = try store.holdings(of: principal)
        guard held.openCount < Limits.openBatchCountPerKey,
            held.batchCount < Limits.storedBatchCountPerKey
        else {
            throw GatewayError(
                .busy(retryAfter: 60),
                "An API key may have \(Limits.openBatchCountPerKey) unfinished batches, and "
                    + "\(Limits.storedBatchCountPerKey) in 30 days. Wait, or send larger ones.")
        }
        var revocationCount = 0
        if case .customer(let customer) = request.caller {
            try queue.settings.customers.checkQuota(of: customer)
            revocationCount = customer.revocationCount
        }
        defer { queueThread.wake() }
        return try store.addBatch(new, of: principal, revocationCount: revocationCount)
    }

    private func cancel(_ batch: StoredBatch, _ store: BatchStore) throws -> StoredBatch {
        let batch = try store.change(batch) { if $0.status.isOpen { $0.status = .cancelling } }
        guard batch.status == .cancelling || batch.status == .cancelled else {
            throw GatewayError(
                .invalidRequest, "The batch can't be canceled: it has \(batch.status.rawValue).")
        }
        queueThread.wake()
        return batch
    }
}

extension GatewayError {
    static let storageFull = GatewayError(
        .invalidRequest,
        "An API key may store \(Limits.storedFileCountPerKey) files with "
            + "\(Limits.storedByteCountPerKey >> 30) GiB in all. Delete some.",
        code: "storage_limit_exceeded")

    fileprivate static func missing(_ noun: String, _ id: String) -> GatewayError {
        GatewayError(
            .notFound, "This API key has no \(noun) '\(id.prefix(80))'. It may have expired.",
            parameter: "id")
    }
}
