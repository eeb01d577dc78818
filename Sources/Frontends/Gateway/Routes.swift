/// Where each route leads. Every one also works without its `/v1`, since people write a server's
/// address both ways.
public enum Gateway {
    /// What to do for a call; `openAI`'s, `anthropic`'s and `ollama`'s files do the reading.
    public static func action(for call: GatewayCall) throws(GatewayError) -> GatewayAction {
        guard let route = route(at: call.path) else {
            throw GatewayError(
                .notFound,
                "Unknown route \(call.path). Set the client's base URL to http://HOST:PORT/v1.")
        }
        guard call.method == route.method || (call.method == "HEAD" && route.method == "GET") else {
            throw GatewayError(
                .wrongMethod(allowed: route.method), "\(call.path) only accepts \(route.method).")
        }
        return try route.read(call)
    }

    /// An error in the form that the clients of this path understand.
    public static func reply(to path: String, _ error: GatewayError) -> GatewayReply {
        let isOfOllama = path.hasPrefix("/api/")
        let dialect = route(at: path)?.dialect ?? (isOfOllama ? .ollama : .openAI)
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
        default: break
        }
        return reply
    }

    private enum Dialect { case openAI, anthropic, ollama }

    private struct Route: Sendable {
        var method: String
        var path: String
        var dialect: Dialect
        var read: @Sendable (GatewayCall) throws(GatewayError) -> GatewayAction
    }

    private static let routes = [
        Route(method: "POST", path: "/chat/completions", dialect: .openAI, read: OpenAI.chat),
        Route(method: "POST", path: "/completions", dialect: .openAI, read: OpenAI.completions),
        Route(method: "POST", path: "/embeddings", dialect: .openAI, read: OpenAI.embeddings),
        Route(method: "GET", path: "/models", dialect: .openAI, read: OpenAI.models),
        Route(method: "POST", path: "/responses", dialect: .openAI, read: Responses.create),
        Route(method: "POST", path: "/messages", dialect: .anthropic, read: Anthropic.messages),
        Route(
            method: "POST", path: "/messages/count_tokens", dialect: .anthropic,
            read: Anthropic.countTokens),
        Route(method: "GET", path: "/api/version", dialect: .ollama, read: Ollama.version),
        Route(method: "GET", path: "/api/tags", dialect: .ollama, read: Ollama.tags),
        Route(method: "POST", path: "/api/show", dialect: .ollama, read: Ollama.show),
        Route(method: "POST", path: "/api/chat", dialect: .ollama, read: Ollama.chat),
        Route(method: "POST", path: "/api/generate", dialect: .ollama, read: Ollama.generate),
        Route(method: "POST", path: "/api/embed", dialect: .ollama, read: Ollama.embed),
        Route(method: "POST", path: "/api/embeddings", dialect: .ollama, read: Ollama.embeddings),
        Route(method: "POST", path: "/api/pull", dialect: .ollama, read: Ollama.pull),
        Route(method: "GET", path: "/api/ps", dialect: .ollama, read: Ollama.running),
    ]

    private static func route(at path: String) -> Route? {
        var path = path[...]
        while path.hasSuffix("/") { path = path.dropLast() }
        if path.hasPrefix("/v1/") { path = path.dropFirst(3) }
        // The name of a model follows, which may have slashes.
        if path.hasPrefix("/models/") { path = "/models" }
        return routes.first { $0.path == path }
    }
}
