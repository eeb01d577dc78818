/// The API server's routing: maps a request's method and path to the work it asks for.
public enum Gateway {
    /// Every route of `bored serve`, with who may call it. No handler can be reached except through
    /// its row. A test compares this table with docs/reference/http-api.md.
    public static let routes: [Route] = [
        Route("POST", "/v1/chat/completions", for: .clients, .chat, OpenAI.chat),
        Route(
            "POST", "/v1/chat/completions/input_tokens", for: .clients, [.chat, .counting],
            Tokenizing.countChat),
        Route("POST", "/v1/completions", for: .clients, .completions, OpenAI.completions),
        Route("POST", "/completion", for: .clients, .completion, LlamaCpp.completion),
        Route("POST", "/infill", for: .clients, .infill, LlamaCpp.infill),
        Route(
            "POST", "/tokenize", for: .clients, [.tokenize, .chat, .counting], Tokenizing.tokenize),
        Route("POST", "/detokenize", for: .clients, .detokenize, Tokenizing.detokenize),
        Route(
            "POST", "/apply-template", for: .clients, [.chat, .counting], Tokenizing.applyTemplate),
        Route("POST", "/v1/responses", for: .clients, .responses, Responses.create),
        Route(
            "POST", "/v1/responses/input_tokens", for: .clients, [.responses, .counting],
            Responses.countTokens),
        Route("POST", "/v1/embeddings", for: .clients, .embeddings, OpenAI.embeddings),
        Route("POST", "/v1/rerank", for: .clients, .rerank, Rerank.rerank),
        Route("POST", "/v1/reranking", for: .clients, .rerank, Rerank.rerank),
        Route("POST", "/v2/rerank", for: .clients, .rerank, Rerank.rerank),
        Route("GET", "/v1/models", for: .clients, .openAI, parse: OpenAI.models),
        Route("GET", "/v1/models/{id}", for: .clients, .openAI, parse: OpenAI.models),
        Route("POST", "/v1/files", for: .clients, batch: .upload),
        Route("GET", "/v1/files", for: .clients, batch: .listFiles),
        Route("GET", "/v1/files/{id}/content", for: .clients, batch: .content),
        Route("GET", "/v1/files/{id}", for: .clients, batch: .file),
        Route("DELETE", "/v1/files/{id}", for: .clients, batch: .deleteFile),
        Route("POST", "/v1/batches", for: .clients, batch: .create),
        Route("GET", "/v1/batches", for: .clients, batch: .listBatches),
        Route("POST", "/v1/batches/{id}/cancel", for: .clients, batch: .cancel),
        Route("GET", "/v1/batches/{id}", for: .clients, batch: .batch),
        Route("POST", "/v1/messages", for: .clients, .messages, Anthropic.messages),
        Route(
            "POST", "/v1/messages/count_tokens", for: .clients, [.messages, .counting],
            Anthropic.countTokens),
        Route("POST", "/api/chat", for: .clients, .ollamaChat, Ollama.chat),
        Route("POST", "/api/generate", for: .clients, .ollamaGenerate, Ollama.generate),
        Route("POST", "/api/embed", for: .clients, .ollamaEmbed, Ollama.embed),
        Route("POST", "/api/embeddings", for: .clients, .ollamaOlderEmbed, Ollama.embeddings),
        Route("GET", "/api/tags", for: .clients, .ollama, parse: Ollama.tags),
        Route("GET", "/api/ps", for: .clients, .ollama, parse: Ollama.running),
        Route("POST", "/api/show", for: .clients, .ollamaModel, Ollama.show),
        Route("POST", "/api/pull", for: .clients, .ollamaModel, Ollama.pull),
        Route("GET", "/api/version", for: .clients, .ollama, parse: Ollama.version),
        // The web UI needs no key because users enter the key there, and the health check needs
        // none so that process supervisors can call it.
        Route("GET", "/", for: .everyone, builtin: .home, allowsHead: true),
        Route("GET", "/page/{id}", for: .everyone, builtin: .asset, allowsHead: true),
        Route("GET", "/health", for: .everyone, builtin: .health, allowsHead: true),
        Route("GET", "/metrics", for: .operators, builtin: .metrics),
        Route("GET", "/v1/usage", for: .clients, builtin: .usage),
        Route("GET", "/mesh", for: .clients, builtin: .mesh),
        Route("POST", "/mesh/pdf", for: .clients, builtin: .pdf),
        Route("GET", "/mesh/action", for: .ownerOnly, builtin: .action),
        Route("GET", "/mesh/earnings", for: .ownerOnly, builtin: .earnings),
        Route("GET", "/mesh/jobs", for: .ownerOnly, builtin: .jobs),
        Route("POST", "/mesh/jobs/cancel", for: .ownerOnly, builtin: .cancelJob),
        Route("POST", "/mesh/search", for: .ownerOnly, builtin: .search),
        Route("POST", "/mesh/plan", for: .ownerOnly, builtin: .plan),
        Route("POST", "/mesh/fetch", for: .ownerOnly, builtin: .fetch),
        Route("POST", "/mesh/load", for: .ownerOnly, builtin: .load),
        Route("POST", "/mesh/unload", for: .ownerOnly, builtin: .unload),
        Route("POST", "/mesh/cancel", for: .ownerOnly, builtin: .cancel),
        Route("POST", "/mesh/delete", for: .ownerOnly, builtin: .delete),
        Route("POST", "/mesh/pause", for: .ownerOnly, builtin: .pause),
        Route("POST", "/mesh/resume", for: .ownerOnly, builtin: .resume),
        Route("POST", "/mesh/invite", for: .ownerOnly, builtin: .invite),
        Route("POST", "/mesh/join", for: .ownerOnly, builtin: .join),
        Route("POST", "/mesh/revoke", for: .ownerOnly, builtin: .revoke),
        Route("POST", "/mesh/share", for: .ownerOnly, builtin: .share),
        Route("POST", "/mesh/unshare", for: .ownerOnly, builtin: .unshare),
        Route("DELETE", "/api/delete", for: .ownerOnly, builtin: .ollamaDelete),
    ]

    /// One row of the route table: either an API route or a built-in one.
    ///
    /// API routes match with or without the `/v1` prefix and trailing slashes, because users write
    /// base URLs both ways. Built-in routes match exactly.
    public struct Route: Sendable {
        public let method: String
        /// The route's URL path, as documented. `{id}` matches any text, including slashes.
        public let path: String
        /// Who may call the route. Everyone else is refused.
        public let callers: [Caller.Kind]
        /// The kinds of request that the route takes, which decide about its fields.
        public private(set) var kind: RequestKinds = []
        /// Which of the server's own endpoints this route is, such as the health check. Nil for an
        /// OpenAI, Anthropic or Ollama route.
        let builtin: BuiltinRoute?
        fileprivate let allowsHead: Bool
        fileprivate let dialect: Dialect
        /// The function that parses an API route's requests. Nil for a route that the server
        /// handles itself, such as the health check.
        fileprivate let parse: Parser?
        /// Which route of the Batch API this is. These match as API routes do.
        fileprivate var batch: BatchRoute?

        fileprivate init(
            _ method: String, _ path: String, for callers: [Caller.Kind], batch: BatchRoute
        ) {
            (self.method, self.path, self.callers, self.batch) = (method, path, callers, batch)
            (builtin, allowsHead, dialect, parse) = (nil, false, .openAI, nil)
        }

        /// An API route without a body.
        fileprivate init(
            _ method: String, _ path: String, for callers: [Caller.Kind], _ dialect: Dialect,
            parse: @escaping @Sendable (GatewayCall) throws(GatewayError) -> GatewayAction
        ) {
            (self.method, self.path, self.callers, self.dialect) = (method, path, callers, dialect)
            (builtin, allowsHead) = (nil, true)
            self.parse = { call throws(GatewayError) in ParsedCall(action: try parse(call)) }
        }

        /// An API route with a JSON body, all of whose fields are accounted for.
        fileprivate init(
            _ method: String, _ path: String, for callers: [Caller.Kind],
            _ kind: RequestKinds,
            _ parse:
                @escaping @Sendable (RequestFields, GatewayCall) throws(GatewayError) ->
                GatewayAction
        ) {
            (self.method, self.path, self.callers, self.kind) = (method, path, callers, kind)
            (builtin, allowsHead) = (nil, false)
            dialect =
                kind.contains(.messages) ? .anthropic : path.hasPrefix("/api/") ? .ollama : .openAI
            self.parse = { call throws(GatewayError) in
                let fields = try RequestFields(call.body)
                try fields.refuseUnsupported(in: kind)
                let action = try parse(fields, call)
                return ParsedCall(action: action, ignoredFields: fields.ignored(in: kind))
            }
        }

        fileprivate init(
            _ method: String, _ path: String, for callers: [Caller.Kind], builtin: BuiltinRoute,
            allowsHead: Bool = false
        ) {
            self.method = method
            self.path = path
            self.callers = callers
            self.builtin = builtin
            self.allowsHead = allowsHead
            self.dialect = builtin == .ollamaDelete ? Dialect.ollama : Dialect.openAI
            self.parse = nil
        }

        fileprivate func accepts(_ requested: String) -> Bool {
            requested == method || (requested == "HEAD" && allowsHead)
        }
    }

    /// An HTTP route that the server handles itself, outside the OpenAI-, Anthropic- and
    /// Ollama-compatible APIs.
    public enum BuiltinRoute: Hashable, Sendable {
        /// The route `/`, which serves the web UI's HTML to browsers and "Ollama is running" to
        /// other clients.
        case home
        /// The route that serves the web UI's scripts and style sheets.
        case asset
        case health
        case metrics
        /// The route that serves a customer's own usage and remaining quota.
        case usage
        /// The route that serves the mesh status, as JSON, for the web UI to display.
        case mesh
        /// The route that extracts the text of a PDF file for the web UI.
        case pdf
        /// The route that reports the progress of the latest model download, load or unload.
        case action
        case fetch, load, unload, cancel, delete
        /// The routes that search Hugging Face, and predict how a model from there would run.
        case search, plan
        /// Ollama's route for deleting a model, which responds only when that is done.
        case ollamaDelete
        /// The routes that pause and resume a computer of the fleet.
        case pause, resume
        /// The routes that create a short code for another computer, and join with one.
        case invite, join
        /// The route that shuts a computer or a code out of the fleet.
        case revoke
        /// The routes that open the server to phones on the network, and close it again.
        case share, unshare
        /// The route that serves the local node's work, energy and pay of the last 30 days.
        case earnings
        /// The route that serves the progress of the `bored job run` commands on this computer.
        case jobs, cancelJob
    }

    /// The compatible API that a route belongs to, which determines the format of its errors.
    enum Dialect: Sendable { case openAI, anthropic, ollama }

    /// A function that parses an API route's HTTP request into the work that it asks for.
    typealias Parser = @Sendable (GatewayCall) throws(GatewayError) -> ParsedCall

    /// Parses an API request. Throws 404 if its path is not an API route, and 405 if its method is
    /// wrong.
    public static func parse(_ call: GatewayCall) throws(GatewayError) -> ParsedCall {
        guard let route = route(method: call.method, path: call.path), let parse = route.parse
        else {
            let remedy = MissingRoutes.remedy(for: normalized(call.path))
            throw GatewayError(.notFound, "Unknown route \(call.path). \(remedy)")
        }
        guard route.accepts(call.method) else {
            throw GatewayError(
                .wrongMethod(allowed: route.method), "\(call.path) only accepts \(route.method).")
        }
        return try LargeBody.parse(call, with: parse)
    }

    public static func action(for call: GatewayCall) throws(GatewayError) -> GatewayAction {
        try parse(call).action
    }

    /// The server's own endpoint (web UI, health, metrics or mesh status) that handles a request,
    /// or nil if the request is left to the API routes.
    public static func builtin(method: String, path: String) -> BuiltinRoute? {
        guard let route = route(method: method, path: path), route.accepts(method) else {
            return nil
        }
        return route.builtin
    }

    /// The route of the Batch API that a request is for, and the ID in its path. Throws 405 if its
    /// method is wrong.
    public static func batchRoute(of call: GatewayCall) throws(GatewayError) -> (
        route: BatchRoute, id: String
    )? {
        guard let route = route(method: call.method, path: call.path), let batch = route.batch
        else { return nil }
        if route.accepts(call.method) { return (batch, match(call.path)?.id ?? "") }
        let methods = routes.filter { $0.path == route.path }.map(\.method).joined(separator: ", ")
        throw GatewayError(.wrongMethod(allowed: methods), "\(call.path) only accepts \(methods).")
    }

    /// Whether two paths are spellings of one API route.
    public static func isSameRoute(_ one: String, _ other: String) -> Bool {
        normalized(one) == normalized(other)
    }

    /// The URL path of one of the server's own endpoints, such as `/health`.
    public static func path(of builtin: BuiltinRoute) -> String {
        for route in routes where route.builtin == builtin { return route.path }
        preconditionFailure("a built-in route is missing from the route table")
    }

    /// An error response in the format of the API that `path` belongs to.
    public static func reply(to path: String, _ error: GatewayError) -> GatewayReply {
        let fallback: Dialect = path.hasPrefix("/api/") ? .ollama : .openAI
        let dialect: Dialect = match(path)?.route.dialect ?? fallback
        let body =
            switch dialect {
            case .openAI: OpenAI.body(of: error)
            case .anthropic: Anthropic.body(of: error)
            case .ollama: Ollama.body(of: error)
            }
        var reply = GatewayReply(status: error.kind.status, body: body)
        switch error.kind {
        case .busy(let seconds): reply.headers["Retry-After"] = "\(seconds)"
        case .wrongMethod(let allowed): reply.headers["Allow"] = allowed
        case .unsupportedEncoding(let accepted): reply.headers["Accept-Encoding"] = accepted
        default: break
        }
        // Anthropic's client libraries would otherwise sleep until the quota renews.
        if error.isOverQuota { reply.headers["X-Should-Retry"] = "false" }
        return reply
    }

    /// The row that both authorizes and handles a request. If none accepts the method, it is the
    /// path's first row.
    static func route(method: String, path: String) -> Route? {
        guard let first = match(path)?.route else { return nil }
        return routes.first { $0.path == first.path && $0.accepts(method) } ?? first
    }

    /// Finds the HTTP route for a URL path, regardless of method. `id` is the text that the route's
    /// `{id}` parameter matched, or nil if it has none.
    static func match(_ path: String) -> (route: Route, id: String?)? {
        let apiPath = normalized(path)
        for route in routes {
            let isAPI = route.builtin == nil
            let pattern: String = isAPI ? normalized(route.path) : route.path
            let requested: String = isAPI ? apiPath : path
            if let brace = pattern.utf8.firstIndex(of: UInt8(ascii: "{")) {
                let (prefix, suffix) = (
                    pattern[..<brace], pattern[brace...].dropFirst("{id}".count)
                )
                let rest = requested.dropFirst(prefix.count)
                guard requested.hasPrefix(prefix), rest.hasSuffix(suffix) else { continue }
                return (route: route, id: String(rest.dropLast(suffix.count)))
            }
            if requested == pattern { return (route: route, id: nil) }
        }
        return nil
    }

    /// An API path without the `/v1` prefix and trailing slashes.
    private static func normalized(_ path: String) -> String {
        var rest = path[...]
        while rest.hasSuffix("/") { rest = rest.dropLast() }
        if rest.hasPrefix("/v1/") { rest = rest.dropFirst(3) }
        return String(rest)
    }
}
