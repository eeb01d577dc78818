import Gateway
import Generating
import JSON
import MeshSession
import Platform
import Primitives
import Store
import Tables
import TaskRunning
import Trust
import Wire

/// Takes one batch of the Batch API from wherever it stands to its end, on a thread of its own.
final class ServedBatch {
    /// The server is shutting down. The batch continues when it is back.
    struct Interrupted: Error {}

    private let queue: BatchQueue
    private let store: BatchStore
    private let journal: BatchJournal
    private let client: BatchClient
    private let input: BatchInput
    private let listing: JobStatusFile?
    private var batch: StoredBatch
    private var unsaved: [BatchRunner.Outcome] = []
    private var nextCheck = Instant.origin
    private var customers: CustomerAccounts { queue.settings.customers }

    private var savedProgress: RunProgress {
        RunProgress(taskCount: batch.requestCount, resumedCount: journal.numbers.count, at: .origin)
    }

    init(_ batch: StoredBatch, _ queue: BatchQueue) throws {
        (self.batch, self.queue) = (batch, queue)
        store = try BatchStore(in: queue.folder)
        guard try store.batch(batch.id, of: batch.principal) != nil else {
            throw DataError("batches/index.db is damaged, and does not say whose batch it is.")
        }
        journal = try BatchJournal(of: batch, in: store)
        input = BatchInput(upload: store.path(of: batch.inputID))
        client = try BatchClient(queue.service, queue.settings.service, for: batch.principal) {
            [id = batch.id] in
            queue.settings.log("\(id): \($0)")
        }
        listing = JobStatusFile(in: queue.settings.data)
        listing?.describe(.batch, name: batch.id, output: "/v1/batches/" + batch.id)
        listing?.update(savedProgress)
    }

    /// Throws if the batch has to be resumed later.
    func run() throws {
        if batch.principal.isCustomer { try customers.restore(journal.totals.map(UsageRow.init)) }
        var end = BatchEnd(status: .completed)
        do {
            if batch.status != .finalizing { try runRequests() }
        } catch let early as BatchEnd {
            end = early
        } catch let error as TableError {
            end = .failed("invalid_file", error.description)
        }
        try finish(end)
        listing?.end(
            exitCode: end.status == .cancelled
                ? 130 : min(1, Int32(journal.failedCount + end.causes.count)))
    }

    private func runRequests() throws {
        let plan = try BatchPlan(
            input, endpoint: batch.endpoint, limit: Limits.servedBatchRequestCount, check: check)
        guard plan.invalid.count == 0 else {
            let causes = plan.invalid.first.map {
                ($0.code, $0.message, Optional($0.location.line))
            }
            throw BatchEnd(status: .failed, causes: causes)
        }
        guard plan.first != nil else {
            throw BatchEnd.failed("empty_file", "The input file has no requests.")
        }
        if !plan.ignored.isEmpty {
            let names = plan.ignored.map(\.name).joined(separator: ", ")
            queue.settings.log("\(batch.id): ignored in its requests: \(names)")
        }
        var models: [BatchModelName: BatchModel] = [:]
        for (name, request) in plan.models { models[name] = try model(name, line: request.line) }
        batch = try store.change(batch) {
            guard $0.status == .validating else { return }
            $0.status = .inProgress
            $0.setCounts(total: plan.items.count, completed: 0, failed: 0)
            let name = plan.models.first.flatMap { models[$0.name]?.name }
            $0.fields.set(name.map(JSONValue.string) ?? .null, for: "model")
            guard !plan.ignored.isEmpty else { return }
            $0.fields.set(.array(plan.ignored.map { .string($0.name) }), for: "ignored_fields")
        }
        repeat { try run(plan, with: models) } while try recall()
        batch = try store.change(batch) {
            if $0.status == .inProgress { $0.status = .finalizing }
        }
    }

    /// Runs the requests that have no result.
    private func run(_ plan: BatchPlan, with models: [BatchModelName: BatchModel]) throws {
        let runner = try BatchRunner(
            plan, isDone: plan.items.indices.map(journal.numbers.contains), models: models, client)
        runner.metrics = queue.requestMetrics
        defer {
            runner.close()
            queue.metrics.remove(batch.id)
            for outcome in unsaved { outcome.item.meter?.release() }
            listing?.update(runner.progress, isLast: true)
        }
        nextCheck = .origin
        while !runner.isFinished {
            try check()
            runner.share = queue.requestShare
            unsaved += try runner.turn()
            queue.metrics.update(runner.progress, of: batch.id)
            // A revocation cuts responses short, which must not be saved as a lack of quota.
            try checkKey()
            listing?.update(runner.progress, stall: runner.stall?.clause)
        }
        try save()
    }

    /// Takes back the results of convicted nodes, and returns whether there were any.
    private func recall() throws(DataError) -> Bool {
        let count = try journal.recall(by: queue.service.session.convictions)
        if count > 0 { client.note(AuthorshipLog.notice(count: count)) }
        return count > 0
    }

    private func model(_ name: BatchModelName, line: Int) throws -> BatchModel {
        if let model = try journal.model(name) { return model }
        if name.purpose != nil, !batch.principal.isCustomer,
            SequenceCatalog(client.settings.session).lacks(name.text)
        {
            try queue.settings.copyModel(name.text)
        }
        let found = try client.resolve(name) { stall in
            listing?.update(savedProgress, stall: stall?.clause)
            try check()
        }
        switch found {
        case .success(let model):
            try journal.keep(model, as: name)
            return model
        case .failure(let error):
            let shown = client.customer?.disclosing(error) ?? error
            throw BatchEnd.failed(shown.code ?? "invalid_request", shown.message, line: line)
        }
    }

    private func save() throws(DataError) {
        try journal.add(exchange(&unsaved, with: []))
        batch = try store.change(batch) {
            if listing?.isCanceled == true { $0.status = .cancelling }
            report(to: &$0)
        }
    }

    private func report(to batch: inout StoredBatch) {
        batch.setCounts(completed: journal.goodCount, failed: journal.failedCount)
        batch.set(journal.usage, for: "usage")
    }

    /// Saves the progress once a second, and throws if the batch has to stop.
    private func check() throws {
        guard SystemClock.now() >= nextCheck || queue.isStopping else { return }
        try save()
        nextCheck = SystemClock.now() + GatewaySettings.usageSaveInterval
        if queue.isStopping { throw Interrupted() }
        if batch.status == .cancelling { throw BatchEnd(status: .cancelled) }
        if SystemClock.wallSeconds() >= batch.expiresAt { throw BatchEnd(status: .expired) }
        try checkKey()
        let byteCount = journal.byteCount
        guard
            try store.holdings(of: batch.principal).byteCount + byteCount
                <= Limits.storedByteCountPerKey
        else { throw BatchEnd.failed("storage_limit_exceeded", GatewayError.storageFull.message) }
        // The results are copied at the end.
        guard Files.spareByteCount(at: store.folder) ?? .max > byteCount else {
            throw DataError("The disk with \(store.folder) is nearly full. Free up some space.")
        }
    }

    private func checkKey() throws {
        let revoked = BatchEnd.failed("invalid_api_key", "The API key was revoked or has expired.")
        switch batch.principal {
        case .owner: break
        case .phone:
            // Another server of this data directory may have shared the web UI.
            switch queue.settings.phones.file.read() {
            case .shared(let key, _) where key.principal == batch.principal: break
            case .shared, .unshared: throw revoked
            case .faulty: throw DataError(ServerFault.phoneKey.sentence)
            }
        case .customer:
            guard let customer = try customers.customer(of: batch) else { throw revoked }
            if client.account == nil {
                listing?.describe(.batch, name: batch.id, output: "the files of \(customer.name)")
            }
            client.account = (customer, customers)
        }
    }

    // MARK: the end

    private func finish(_ end: BatchEnd) throws {
        if batch.hasStarted, end.status != .completed {
            _ = try journal.recall(by: queue.service.session.convictions)
            try failRest(end)
            // No meter takes back what recalled results have cost.
            if batch.principal.isCustomer, journal.hasRecalled {
                try customers.restore(journal.totals.map(UsageRow.init))
            }
        }
        // Until the bill is on disk, only the journal can restore it.
        try customers.awaitSaved(serial: batch.serial)
        var files: [String: String] = [:]
        for (kind, count) in [("output", journal.goodCount), ("error", journal.failedCount)]
        where count > 0 {
            files[kind + "_file_id"] = try store.addFile(
                named: "\(batch.id)_\(kind).jsonl", purpose: "batch_output", of: batch.principal
            ) { try journal.copy(good: kind == "output", to: &$0) }
        }
        try store.change(batch) { batch throws(DataError) in
            for (field, id) in files {
                try store.publish(file: id, lifeSeconds: batch.outputLifeSeconds)
                batch.fields.set(.string(id), for: field)
            }
            try store.keepUncheckedResults(of: batch, from: journal)
            report(to: &batch)
            batch.set(errors: end.causes)
            batch.status = batch.status == .cancelling ? .cancelled : end.status
        }
        journal.remove()
        try store.deleteExpiredFiles()
    }

    /// Gives an error to each request without a result, as far as the input can still be read.
    private func failRest(_ end: BatchEnd) throws(DataError) {
        var (table, number, rest) = (try? input.open(), 0, [BatchRunner.Outcome]())
        while let row = try? table?.next(), let request = try? BatchRequest(row) {
            if !journal.numbers.contains(number) {
                let result = BatchResult(request, error: end.requestError)
                rest.append(
                    .init(item: BatchItem(number: number, request: request), result: result))
            }
            if rest.count == 1_000 { try journal.add(exchange(&rest, with: [])) }
            number += 1
        }
        try journal.add(rest)
    }
}
