import Chats
import Circle
import Gateway
import Generating
import HTTP
import JSON
import Mailboxes
import MeshNode
import MeshSession
import Platform
public import Primitives
import Runtime
import Sensors
import Store
import Tensors
import TextGeneration
import Tokenizers
import Wire

/// The API server, which connects the HTTP server, the gateway's APIs and the `AnswerService`. The
/// thread that calls `run` owns the connections, and receives responses from the service's thread
/// through a mailbox.
public struct GatewayServer: ~Copyable {
    /// A closure that another thread posts to run on the API server's HTTP thread.
    private typealias Message = @Sendable (inout GatewayServer) -> Void

    private var http: HTTPServer
    private let service: AnswerService
    private let embedder: Embedder
    private let batches: BatchAPI
    private let reader: FairWorker
    private let actions: ModelActions
    private let hub: HubQueries
    private let pairing: PairingRequests
    private let pdfs: PDFReader
    private let messages: Mailbox<Message>
    private let settings: GatewaySettings
    private var exchanges: [ClientRequestID: Exchange] = [:]
    /// HTTP requests that wait for changed API keys to be read, and the time until which they do.
    private var unchecked: [HTTPRequest] = []
    private var uncheckedUntil = Instant.never
    /// The meters of ended requests. They are charged once the response has been handed to the
    /// kernel, so that a crash never bills a request that its client has to repeat.
    private var ended: [(meter: UsageMeter, outcome: UsageMeter.Outcome)] = []
    private let metrics: SharedMetrics
    private var notices = AnswerSettings.noticeRate
    private var ignored = IgnoredFieldLog()
    /// When the API server stops waiting for running responses after SIGTERM or SIGINT. Never,
    /// until such a signal arrives.
    private var stopAt = Instant.never
    private var isRestarting = false
    private var nextCheck = Instant.origin

    public var addresses: [PeerAddress] { http.addresses }

    /// Creates the API server: binds its listening addresses, and starts the mesh client and the
    /// worker threads.
    public init(_ settings: GatewaySettings) throws {
        // Everything that can throw must come before the first property is set.
        var limits = HTTPSettings()
        limits.uploadPaths = ["/v1/files", "/files"]
        var http = try HTTPServer(listen: settings.listen, settings: limits) { [settings] head in
            // Reject unauthorized requests before their body is received.
            guard settings.customers.checkIsCurrent(),
                case .refused(let error, let headers) = settings.verdict(for: head)
            else { return nil }
            return HTTPRefusal(Gateway.reply(to: head.path, error), headers)
        }
        do { try settings.phones.restore(on: &http) } catch {
            settings.log("phones cannot reach the web UI: \(error)")
        }
        let messages = Mailbox<Message>(capacity: Limits.answerEventCount, doorbell: http.doorbell)
        var inner = settings.service
        // A household waits for its layers, and so for the output head too, unless --wait is set.
        let node = inner.session.loop.node
        inner.waitsForDownloads = node.circle.isHome && node.outagePatience > .zero
        inner.followsUpdates = true
        inner.session.onSignal = { messages.require { $0.stop() } }
        let pdfs = try PDFReader()
        let embedder = try Embedder(inner.session, copyModel: settings.copyModel)
        let reader = try FairWorker(
            jobLimit: Limits.httpConnectionCount, byteLimit: Limits.httpBodiesByteCount)
        let service = try AnswerService(inner)
        var adjusted = settings
        adjusted.service = inner
        let metrics = SharedMetrics()
        batches = try BatchAPI(adjusted, service, metrics)
        self.metrics = metrics
        self.service = service
        service.preload()
        actions = ModelActions(
            program: ChildProcess.ownPath, options: settings.commandOptions,
            store: inner.session.store, isAlone: inner.session.isAlone,
            hasChosenMesh: { [session = inner.session] in
                session.audience(of: .prompt(canRunHere: true)) == .mesh
            })
        let command = ChildCommand(program: ChildProcess.ownPath, environment: actions.environment)
        hub = HubQueries(command: command, isAlone: inner.session.isAlone)
        pairing = PairingRequests(command: command, isAlone: inner.session.isAlone)
        self.reader = reader
        self.pdfs = pdfs
        self.embedder = embedder
        self.messages = messages
        self.http = http
        self.settings = settings
    }

    /// Serves API requests until SIGTERM or SIGINT, then gives running responses a grace period to
    /// finish. Returns true if it has ended because its settings are outdated.
    public consuming func run() -> Bool {
        while stopAt == .never || (!exchanges.isEmpty && SystemClock.now() < stopAt) {
            let events = http.turn(until: nextDeadline, now: SystemClock.now())
            chargeEnded()
            for event in events { handle(event) }
            beginUnchecked(at: SystemClock.now())
            for message in messages.takeAll() { message(&self) }
            keepAlive(at: SystemClock.now())
            checkSurroundings(at: SystemClock.now())
        }
        for id in Array(exchanges.keys) { fail(id, .shuttingDown) }
        // Flush the remaining output.
        let end = SystemClock.now() + GatewaySettings.flushTime
        while SystemClock.now() < end { _ = http.turn(until: end, now: SystemClock.now()) }
        chargeEnded()
        batches.finish()
        actions.finish()
        reader.finish()
        pdfs.finish()
        embedder.finish()
        service.finish()
        return isRestarting
    }

    private mutating func chargeEnded() {
        for (meter, outcome) in exchange(&ended, with: []) { meter.end(outcome) }
    }

    /// Once a second, repairs the owner token's files and follows the local node to another swarm.
    private mutating func checkSurroundings(at now: Instant) {
        guard nextCheck <= now else { return }
        nextCheck = now + .seconds(1)
        // Once the server has stopped listening, its successor's token is the valid one.
        guard stopAt == .never else { return }
        if let token = settings.access.ownerToken,
            OwnerToken(continuing: token).repair(
                in: settings.data.path, for: addresses, isForGroup: settings.isInstalled)
        {
            settings.log("the owner token's file was missing or damaged, and has been rewritten")
        }
        guard !pairing.isRunning, settings.isOutdated() else { return }
        stop()
        isRestarting = true
    }

    private var nextDeadline: Instant {
        guard ended.isEmpty else { return .origin }
        let poll =
            unchecked.isEmpty ? .never : SystemClock.now() + GatewaySettings.keyReloadPollInterval
        return exchanges.values.reduce(min(stopAt, poll, nextCheck)) {
            min($0, $1.nextDeadline)
        }
    }

    // MARK: requests

    private mutating func handle(_ event: HTTPEvent) {
        switch event {
        case .request(let request):
            if unchecked.isEmpty {
                uncheckedUntil = SystemClock.now() + GatewaySettings.keyReloadTime
            }
            unchecked.append(request)
        case .left(let id):
            unchecked.removeAll { $0.id == id }
            guard let exchange = exchanges.removeValue(forKey: id) else { return }
            reader.forget(id)
            pdfs.cancel(id)
            embedder.cancel(id)
            if exchange.isAnswered { service.cancel(id) }
            close(id, exchange, exchange.hasBegun ? .canceled : .failed)
        case .drained(let id):
            continueDownload(id)
            guard exchanges[id]?.isHeld == true else { return }
            exchanges[id]?.isHeld = false
            service.hold(id, false)
        }
    }

    /// Begins the API server's graceful shutdown on SIGTERM or SIGINT. A second signal ends the
    /// grace period for running responses.
    private mutating func stop() {
        stopAt = stopAt == .never ? SystemClock.now() + GatewaySettings.stopTime : .origin
        isRestarting = false
        http.stopListening()
        batches.stop()
        actions.cancel()
    }

    /// Handles the HTTP requests that have arrived, once the API keys in memory are current. A key
    /// therefore works, or stops working, as soon as the command that changed it has returned.
    private mutating func beginUnchecked(at now: Instant) {
        guard !unchecked.isEmpty, settings.customers.checkIsCurrent() || uncheckedUntil <= now
        else { return }
        for request in exchange(&unchecked, with: []) { begin(request) }
    }

    private mutating func begin(_ request: HTTPRequest) {
        var exchange = Exchange(
            path: request.path, client: request.head.client, at: SystemClock.now())
        switch settings.verdict(for: request.head) {
        case .allowed(let caller, let headers):
            (exchange.caller, exchange.headers) = (caller, headers)
            exchanges[request.id] = exchange
            do throws(GatewayError) { try receive(request) } catch { fail(request.id, error) }
        case .preflight(let headers):
            http.reply(to: request.id, status: 204, headers: Array(headers), body: [])
        case .refused(let error, let headers):
            exchange.headers = headers
            exchanges[request.id] = exchange
            fail(request.id, error)
        }
    }

    /// Handles an authorized HTTP request. A compressed body is first decompressed on another
    /// thread, since even a small one can expand to the size limit.
    private mutating func receive(_ request: HTTPRequest) throws(GatewayError) {
        guard let coding = try request.coding() else { return try answer(request) }
        let (id, client) = (request.id, exchanges[request.id]?.client ?? "")
        let isTaken = reader.submit(id, of: client, byteCount: request.body.count) {
            [messages] in
            let plain = Result { () throws(GatewayError) in try request.decompressed(coding) }
            messages.require { server in
                // The client may have disconnected in the meantime.
                guard server.exchanges[id] != nil else { return }
                do throws(GatewayError) {
                    try server.answer(try plain.get())
                } catch {
                    server.fail(id, error)
                }
            }
        }
        guard isTaken else { throw .tooManyRequests }
    }

    private mutating func answer(_ request: HTTPRequest) throws(GatewayError) {
        let (id, call) = (request.id, GatewayCall(request))

        if let (route, name) = try Gateway.batchRoute(of: call) {
            let caller = exchanges[id]?.caller ?? .stranger
            return try batches.begin(
                .init(route: route, id: name, call: call, query: request.query, caller: caller),
                id
            ) { [messages] result in messages.require { $0.finish(id, result) } }
        }
        guard let builtin = Gateway.builtin(method: call.method, path: call.path) else {
            return try read(call, id)
        }
        switch builtin {
        case .home, .asset:
            let part = Gateway.page(
                at: call.path, accept: call.headers["accept"], known: call.headers["if-none-match"])
            // An unknown file gets the same 404 as any unknown route.
            guard let part else { return try read(call, id) }
            finish(id, part)
        case .health:
            finish(id, GatewayReply(body: #"{"status":"ok"}"#))
        case .metrics:
            // The built-in model is available without a mesh even before it is in the store.
            let builtIn = settings.service.session.isAlone ? [EmbeddedModel.name] : []
            let tallies = settings.customers.tallies
            let (metrics, batches) = (metrics.current, batches.metrics)
            let convictions = service.session.convictions
            service.look { [complete = completion(for: id)] view in
                let names = view.models.filter(\.generatesText).map(\.name) + builtIn
                var text = MetricsText()
                metrics.listing(names).write(to: &text)
                batches.write(to: &text, at: SystemClock.now())
                text.add(images: view.images)
                text.add(customers: tallies)
                text.add(view.health)
                text.add(convictions)
                complete(
                    .success(GatewayReply(contentType: MetricsText.contentType, body: text.text)))
            }
        case .pdf: try pdfs.begin(call.body, id, of: exchanges[id], complete: completion(for: id))
        case .usage:
            guard let customer = exchanges[id]?.customer else {
                throw GatewayError(
                    .invalidRequest,
                    "This route needs a customer's API key. To see all usage, run bored api-key "
                        + "list."
                )
            }
            let days = try CustomerAccounts.days(inQuery: request.query)
            try report(
                { [settings] in try settings.customers.report(for: customer, on: days) }, for: id,
                of: customer.id.description)
        case .mesh where exchanges[id]?.customer != nil:
            finish(id, GatewayReply(body: #"{"isCustomer":true}"#))
        case .mesh:
            service.look { [settings, complete = completion(for: id)] view in
                let page = view.page(
                    settings, energy: LocalReports(settings).energy(), price: settings.price)
                complete(.success(page))
            }
        default: try manage(builtin, call, id, of: request.head.client)
        }
    }

    /// Handles a request to one of the routes that need the owner token.
    private mutating func manage(
        _ builtin: Gateway.BuiltinRoute, _ call: GatewayCall, _ id: ClientRequestID,
        of client: String
    ) throws(GatewayError) {
        switch builtin {
        case .home, .asset, .health, .metrics, .usage, .mesh, .pdf:
            preconditionFailure("open to all clients")
        case .pause, .resume:
            let request = try PauseRequest(call.body, isPaused: builtin == .pause)
            service.look { [service, settings, complete = completion(for: id)] view in
                complete(request.perform(in: view.fleet, service, settings))
            }
        case .invite, .join:
            guard stopAt == .never else { throw .shuttingDown }
            let complete = completion(for: id)
            try builtin == .invite
                ? pairing.invite(call.body, complete: complete)
                : pairing.join(call.body, complete: complete)
        case .revoke:
            let request = try RevokeRequest(call.body)
            service.look { [service, complete = completion(for: id)] view in
                complete(request.perform(in: view.fleet.snapshot, service))
            }
        case .share, .unshare:
            do {
                if builtin == .unshare { try settings.phones.unshare(on: &http) }
                let shared =
                    builtin == .share
                    ? try settings.phones.share(on: &http, encode: settings.encodeQRCode) : nil
                finish(id, GatewayReply(body: shared?.text ?? "{}"))
            } catch { throw GatewayError(.failed, "\(error)") }
        case .ollamaDelete:
            let action = try ModelAction(builtin, body: call.body, isName: ModelStore.isUsableName)
            try actions.begin(action) { [complete = completion(for: id)] error in
                complete(error.map { .failure($0) } ?? .success(GatewayReply(body: "{}")))
            }
        case .fetch, .load, .unload, .delete:
            try actions.begin(
                try ModelAction(builtin, body: call.body, isName: ModelStore.isUsableName))
            finishWithAction(id, status: 202)
        case .search, .plan:
            try hub.begin(try HubQuery(builtin, body: call.body), complete: completion(for: id))
        case .cancel:
            actions.cancel()
            finishWithAction(id, status: 202)
        case .action: finishWithAction(id, status: 200)
        case .earnings:
            try report(LocalReports(settings).earnings, for: id, of: client)
        case .jobs: try report(LocalReports(settings).jobs, for: id, of: client)
        case .cancelJob:
            guard call.body.count <= Limits.briefBodyByteCount,
                let job = try? JSONValue(parsing: call.body)["id"]?.integer, job > 0
            else {
                throw GatewayError(
                    .invalidRequest, "Give a job's ID from /mesh/jobs.", parameter: "id")
            }
            try report(
                { [reports = LocalReports(settings)] in try reports.cancelJob(job) }, for: id,
                of: client)
        }
    }

    /// Completes an HTTP request with a JSON report, which another thread reads.
    private func report(
        _ find: @escaping @Sendable () throws -> String, for id: ClientRequestID, of client: String
    ) throws(GatewayError) {
        let isTaken = reader.submit(id, of: client, byteCount: 0) {
            [complete = completion(for: id)] in
            do {
                var reply = GatewayReply(body: try find())
                reply.headers["Cache-Control"] = "no-store"
                complete(.success(reply))
            } catch { complete(.failure(GatewayError(.failed, "\(error)"))) }
        }
        guard isTaken else { throw .tooManyRequests }
    }

    /// Completes an HTTP request with the progress of the latest model download, load or unload.
    private mutating func finishWithAction(_ id: ClientRequestID, status: Int) {
        var reply = GatewayReply(status: status, body: actions.status)
        reply.headers["Cache-Control"] = "no-store"
        finish(id, reply)
    }

    /// Parses an API request. Large bodies are parsed on another thread, so that they don't delay
    /// other clients.
    private mutating func read(_ call: GatewayCall, _ id: ClientRequestID) throws(GatewayError) {
        let (byteCount, client) = (call.body.count, exchanges[id]?.client ?? "")
        guard byteCount > Limits.briefBodyByteCount else {
            return try perform(try Gateway.parse(call), id, byteCount: byteCount)
        }
        let isTaken = reader.submit(id, of: client, byteCount: byteCount) {
            [messages] in
            let parsed = Result { () throws(GatewayError) in try Gateway.parse(call) }
            messages.require { server in
                do throws(GatewayError) {
                    try server.perform(try parsed.get(), id, byteCount: byteCount)
                } catch {
                    server.fail(id, error)
                }
            }
        }
        guard isTaken else { throw .tooManyRequests }
    }

    private mutating func perform(
        _ parsed: ParsedCall, _ id: ClientRequestID, byteCount: Int
    ) throws(GatewayError) {
        // The client may have disconnected while its request was being parsed.
        guard let exchange = exchanges[id] else { return }
        let (client, customer, complete) = (exchange.client, exchange.customer, completion(for: id))
        let principal = try exchange.caller.principal()
        if !parsed.ignoredFields.isEmpty {
            exchanges[id]?.headers["X-Ignored-Fields"] = parsed.ignoredFields.joined(
                separator: ", ")
            ignored.note(parsed.ignoredFields, at: exchange.path).map(settings.log)
        }
        switch parsed.action {
        case .answer(var request, let writer):
            (request.client, request.byteCount) = (client, byteCount)
            guard stopAt == .never else { throw .shuttingDown }
            let meter = try meter(for: id, model: request.model)
            let count = request.prompts.count * request.answerCount
            exchanges[id]?.expect(writer, to: request)
            metrics.update { $0.asked(id, answerCount: count, at: $1) }
            service.ask(request, id: id, account: principal.account(meter)) { [messages] update in
                let event = update.mapFailure { GatewayError($0) }
                messages.require { $0.pass(event, to: id) }
            }
        case .tokenize(var request, let wantsText, let reply):
            (request.client, request.byteCount) = (client, byteCount)
            try customer?.check(requestedModel: request.model)
            let account = principal.account(customer.map(settings.customers.account))
            service.tokenize(request, wantsText: wantsText, id: id, account: account) {
                [reader] result in
                let isTaken = reader.submit(id, of: client, byteCount: 0) {
                    let tokens = result.mapError { GatewayError($0) }
                    complete(Result { () throws(GatewayError) in try reply(tokens.get()) })
                }
                if !isTaken { complete(.failure(.tooManyRequests)) }
            }
        case .embed(let request, let reply):
            try compute(.embed(request, reply: reply), id, of: principal)
        case .rerank(let request, let reply):
            try compute(.rerank(request, reply: reply), id, of: principal)
        case .load(let request, let reply) where principal == .owner:
            service.load(request, id: id, reply: reply, complete: complete)
        case .models(nil, let reply), .load(_, let reply):
            service.look { view in
                complete(
                    Result { () throws(GatewayError) in try reply(view.models(for: customer)) })
            }
        case .models(let name?, let reply):
            service.look { [reader, inner = settings.service] view in
                if customer == nil, let sentence = view.failure(of: name) {
                    return complete(.failure(GatewayError(.unavailable, sentence)))
                }
                let isTaken = reader.submit(id, of: client, byteCount: 0) {
                    let models = view.models(for: customer).map { inner.described($0, if: name) }
                    complete(Result { () throws(GatewayError) in try reply(models) })
                }
                if !isTaken { complete(.failure(.tooManyRequests)) }
            }
        case .reply(let reply): finish(id, reply)
        }
    }

    private mutating func compute(
        _ call: SequenceCall, _ id: ClientRequestID, of principal: Principal
    ) throws(GatewayError) {
        let meter = try meter(for: id, model: call.modelName)
        embedder.begin(
            Embedder.Job(
                id: id, client: exchanges[id]?.client ?? "", call: call, principal: principal,
                meter: meter, session: service.session, complete: completion(for: id)))
    }

    private mutating func meter(for id: ClientRequestID, model: String) throws(GatewayError)
        -> UsageMeter?
    {
        guard let customer = exchanges[id]?.customer else { return nil }
        let meter = try settings.customers.meter(for: customer, model: model)
        exchanges[id]?.meter = meter
        // A customer must not pay for a response that it has not waited for.
        http.forbidHalfClose(of: id)
        return meter
    }

    /// Returns a callback through which another thread can complete an HTTP request with a reply or
    /// an error.
    private func completion(
        for id: ClientRequestID
    ) -> @Sendable (Result<GatewayReply, GatewayError>) -> Void {
        { [messages] result in
            messages.require { server in
                switch result {
                case .success(let reply): server.finish(id, reply)
                case .failure(let error): server.fail(id, error)
                }
            }
        }
    }

    // MARK: responses

    private mutating func pass(_ event: AnswerEvent, to id: ClientRequestID) {
        let now = SystemClock.now()
        guard var exchange = exchanges[id], exchange.writer != nil else { return }
        if case .notice(let text) = event {
            if notices.take(at: now) { settings.log(text) }
            exchanges[id]?.note(text, id, on: &http)
            return
        }
        if case .reading(let progress) = event {
            exchanges[id]?.note(progress.text, id, on: &http)
            return
        }
        metrics.update { $0.note(event, of: id, at: $1) }
        if case .failed(let error) = event, !exchange.hasBegun,
            exchange.writer?.streams(error) != true
        {
            return fail(id, error)
        }
        if case .failed(let error) = event { logIfHidden(error, of: exchange) }
        if exchange.isStream, !exchange.hasBegun { exchange.begin(id, on: &http) }
        let text = exchange.write(event, at: now)
        if !text.isEmpty { http.send(Array(text.utf8), to: id) }
        exchanges[id] = exchange
        if exchange.hasEnded {
            conclude(id)
        } else if !exchange.isHeld, http.unsentByteCount(of: id) > Limits.httpUnsentByteCount {
            // A slow client pauses only its own request.
            exchanges[id]?.isHeld = true
            service.hold(id, true)
        }
    }

    /// Sends the end of an HTTP reply, after all the request's generated responses have ended or
    /// one has failed.
    private mutating func conclude(_ id: ClientRequestID) {
        guard var exchange = exchanges.removeValue(forKey: id) else { return }
        let rest = exchange.finish()
        if exchange.hasBegun {
            if !rest.isEmpty { http.send(Array(rest.utf8), to: id) }
            http.end(id)
        } else {
            reply(id, exchange, GatewayReply(contentType: exchange.contentType, body: rest))
        }
        close(id, exchange, exchange.hasFailed ? .failed : .delivered)
    }

    private mutating func finish(_ id: ClientRequestID, _ reply: GatewayReply) {
        guard let exchange = exchanges.removeValue(forKey: id) else { return }
        self.reply(id, exchange, reply)
        close(id, exchange, reply.status == 200 ? .delivered : .failed)
    }

    private mutating func finish(
        _ id: ClientRequestID, _ result: Result<BatchAPI.Reply, GatewayError>
    ) {
        switch result {
        case .failure(let error): fail(id, error)
        case .success(.json(let body)): finish(id, GatewayReply(body: body))
        case .success(.file(let download)):
            exchanges[id]?.download = download
            continueDownload(id)
        }
    }

    private mutating func continueDownload(_ id: ClientRequestID) {
        guard let exchange = exchanges[id], let download = exchange.download else { return }
        if download.send(to: id, headers: exchange.headers, on: &http) { exchanges[id] = nil }
    }

    private mutating func close(
        _ id: ClientRequestID, _ exchange: Exchange, _ outcome: UsageMeter.Outcome
    ) {
        if let meter = exchange.meter { ended.append((meter, outcome)) }
        metrics.update { $0.closed(id, at: $1) }
    }

    /// Gives the operator the cause of a failure that a customer is not told.
    private mutating func logIfHidden(_ error: GatewayError, of exchange: Exchange) {
        guard let customer = exchange.customer, error.kind.status >= 500,
            notices.take(at: SystemClock.now())
        else { return }
        settings.log("a request of \(customer.name) failed: \(error.message)")
    }

    private mutating func fail(_ id: ClientRequestID, _ error: GatewayError) {
        guard let exchange = exchanges[id], exchange.download == nil else { return }
        if case .busy = error.kind, !error.isOverQuota {
            metrics.update { metrics, _ in metrics.refused() }
        }
        if exchange.hasBegun {
            service.cancel(id)
            return pass(.failed(error), to: id)
        }
        logIfHidden(error, of: exchange)
        finish(id, Gateway.reply(to: exchange.path, exchange.disclosing(error)))
    }

    private mutating func reply(
        _ id: ClientRequestID, _ exchange: Exchange, _ reply: GatewayReply
    ) {
        var headers = exchange.headers.merging(reply.headers) { _, new in new }
        headers["Content-Type"] = reply.contentType
        http.reply(
            to: id, status: reply.status, headers: headers.sorted { $0.key < $1.key },
            body: reply.body)
    }

    /// Sends an empty event on idle streams, so that neither clients nor proxies close them. Also
    /// sends the HTTP headers of streams whose chain is slow to form.
    private mutating func keepAlive(at now: Instant) {
        for id in Array(exchanges.keys) {
            guard var exchange = exchanges[id], exchange.nextDeadline <= now else { continue }
            if !exchange.hasBegun { exchange.begin(id, on: &http) }
            let text = exchange.keepalive(at: now)
            if !text.isEmpty { http.send(Array(text.utf8), to: id) }
            exchanges[id] = exchange
        }
    }
}

extension AccessRules {
    func verdict(for head: HTTPHead, customers: CustomerKeys = CustomerKeys()) -> Verdict {
        verdict(
            method: head.method, path: head.path, isLoopback: head.peer.isLoopback,
            customers: customers, today: .ofQuotas, header: { head.headers[$0] })
    }
}

extension GatewaySettings {
    fileprivate func verdict(for head: HTTPHead) -> AccessRules.Verdict {
        var access = access
        access.sharing = phones.sharing
        return access.verdict(for: head, customers: customers.keys)
    }
}

extension MeshView {
    /// The available models that a customer may use, or all of them for the owner.
    func models(for customer: Customer?) -> [ModelTraits] {
        guard let customer else { return models }
        // What the fleet's owners keep on their disks is not on offer.
        return models.filter {
            !$0.needsLoading && customer.mayUse(model: $0.name, digest: $0.digest)
                && (offered.isEmpty || offered.contains($0.digest) || !customer.models.isEmpty
                    || !$0.generatesText)
        }
    }
}

extension HTTPRefusal {
    fileprivate init(_ reply: GatewayReply, _ headers: [String: String]) {
        var all = headers.merging(reply.headers) { _, new in new }
        all["Content-Type"] = reply.contentType
        self.init(
            status: reply.status, headers: all.sorted { $0.key < $1.key }, body: reply.text)
    }
}

extension HTTPHead {
    /// An HTTP client's identity for fair scheduling: its address and some headers. Programs on one
    /// computer differ by user agent and API key. Forging these headers gains no more than opening
    /// extra connections does.
    fileprivate var client: String {
        let names = ["X-Forwarded-For", "User-Agent", "Authorization", "X-Api-Key"]
        return ([peer.host] + names.map { String((headers[$0] ?? "").prefix(100)) })
            .joined(separator: "\n")
    }
}

extension AnswerSettings {
    /// Adds the chat template and recommended sampling settings to a model's description, if it is
    /// the named model and its tokenizer is in the store.
    fileprivate func described(_ model: ModelTraits, if name: String) -> ModelTraits {
        let store = session.store
        guard [model].model(meantBy: name) != nil,
            let stored = store.models(matching: model.digest).first(where: { $0.isComplete[0] }),
            let tokens = try? TextModel.tokenizerModel(of: stored.manifest, store: store)
        else { return model }
        let template =
            chatTemplates.source(for: stored.manifest, in: store) ?? tokens.effectiveTemplate
        var traits = ModelTraits(stored.manifest, chatTemplate: template)
        (traits.origin, traits.usableContextLength) = (model.origin, model.usableContextLength)
        (traits.aliases, traits.acceptsSuffix) = (model.aliases, InfillTokens(tokens) != nil)
        traits.advisedSampling = SamplingOverrides(
            store.advisedSampling(of: stored.manifest.digest))
        return traits
    }
}

extension GatewayCall {
    fileprivate init(_ request: HTTPRequest) {
        let words = SystemEntropy.bytes(12).map {
            String($0 >> 4, radix: 16) + String($0 & 15, radix: 16)
        }
        let headers = request.headers.fields.map { ($0.name.lowercased(), $0.value) }
        self.init(
            method: request.method, path: request.path,
            headers: Dictionary(headers) { first, _ in first }, body: request.body,
            drawnSeed: SystemEntropy.bytes(4).reduce(0) { $0 << 8 | UInt64($1) } >> 1,
            identifier: words.joined(), secondsSince1970: Int(SystemClock.wallSeconds()))
    }
}
