import Chats
import JSON

/// A coding agent that `bored launch` can point at the API server. The raw value is its program.
enum CodingAgent: String, CaseIterable {
    case codex, claude, opencode, aider

    /// The API server and the model that an agent is to use.
    struct Target {
        /// The server's URL, without a path.
        var url: String
        var key: String
        var model: String
        var contextLength: Int
        /// The model's own context, which is longer if it does not fit in its nodes' KV caches.
        var modelContextLength: Int
        var acceptsImages: Bool
        var thinks: Bool

        /// The part of the context that is kept free for a response.
        var responseTokenCount: Int { min(contextLength / 4, 32_000) }
        var inputModalities: JSONValue {
            .array([.string("text")] + (acceptsImages ? [.string("image")] : []))
        }
    }

    /// How to start an agent. All settings last for that one run.
    struct Invocation {
        var arguments: [String]
        var environment: [String: String]
        /// The contents of a temporary file that the arguments name, if they do.
        var file: JSONValue?
    }

    /// The context length below which the agent's own instructions leave little room for work.
    var leastContextLength: Int {
        switch self {
        // It compacts 13,000 tokens before it reaches the response's share.
        case .claude: 64_000
        case .codex, .opencode: 16_000
        case .aider: 8_000
        }
    }

    /// Roughly how many tokens the agent's instructions and tools take.
    var firstPromptTokenCount: Int {
        switch self {
        case .claude: 12_000
        case .opencode: 10_000
        case .codex: 6_000
        case .aider: 2_000
        }
    }

    /// How long an agent is to wait for a response. The defaults are five or ten minutes, which a
    /// long prompt can exceed.
    private static let timeoutSeconds = 24 * 3_600

    var installCommand: String {
        switch self {
        case .codex: "npm install -g @openai/codex"
        case .claude: "npm install -g @anthropic-ai/claude-code"
        case .opencode: "npm install -g opencode-ai"
        case .aider: "pipx install aider-chat"
        }
    }

    /// - Parameter path: Where the invocation's temporary file will be.
    func invocation(_ target: Target, arguments: [String], file path: String) -> Invocation {
        switch self {
        case .codex: Self.codex(target, arguments, path)
        case .claude: Self.claude(target, arguments, path)
        case .opencode: Self.opencode(target, arguments)
        case .aider: Self.aider(target, arguments, path)
        }
    }

    private static func codex(_ target: Target, _ arguments: [String], _ path: String) -> Invocation
    {
        // These strings in JSON are valid TOML too.
        let settings = [
            "model=" + JSONText.quoted(target.model), "model_provider=\"bored\"",
            "model_providers.bored.name=\"BoredMesh\"",
            "model_providers.bored.base_url=" + JSONText.quoted(target.url + "/v1"),
            "model_providers.bored.wire_api=\"responses\"",
            "model_providers.bored.env_key=\"BORED_KEY\"",
            "model_providers.bored.stream_idle_timeout_ms=\(timeoutSeconds * 1_000)",
            "model_catalog_json=" + JSONText.quoted(path),
            "model_context_window=\(target.contextLength)",
            "model_auto_compact_token_limit=\(target.contextLength - target.responseTokenCount)",
        ]
        // A --config after a subcommand replaces all those before it, so these go beside the last.
        let options = arguments.prefix { $0 != "--" }
        let own = options.indices.filter {
            options[$0].hasPrefix("-c") || options[$0].hasPrefix("--config")
        }
        let unset = settings.filter { setting in
            !options.contains { $0.hasPrefix(setting.prefix { $0 != "=" } + "=") }
        }
        var arguments = arguments
        arguments.insert(contentsOf: unset.flatMap { ["--config", $0] }, at: own.last ?? 0)
        return Invocation(
            arguments: arguments, environment: ["BORED_KEY": target.key],
            file: CodexCatalog.json(target))
    }

    private static func claude(_ target: Target, _ arguments: [String], _ path: String)
        -> Invocation
    {
        var variables = [
            "ANTHROPIC_BASE_URL": target.url, "ANTHROPIC_AUTH_TOKEN": target.key,
            "ANTHROPIC_API_KEY": "", "ANTHROPIC_MODEL": target.model,
            "CLAUDE_CODE_SUBAGENT_MODEL": target.model,
            "CLAUDE_CODE_MAX_CONTEXT_TOKENS": "\(target.contextLength)",
            "CLAUDE_CODE_MAX_OUTPUT_TOKENS": "\(target.responseTokenCount)",
            "CLAUDE_CODE_ATTRIBUTION_HEADER": "0", "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            // Otherwise, a request without streaming is sent again every five minutes.
            "API_FORCE_IDLE_TIMEOUT": "0",
        ]
        for wait in ["API", "CLAUDE_STREAM_IDLE", "CLAUDE_ASYNC_AGENT_STALL"] {
            variables[wait + "_TIMEOUT_MS"] = "\(timeoutSeconds * 1_000)"
        }
        for tier in ["OPUS", "SONNET", "HAIKU"] {
            variables["ANTHROPIC_DEFAULT_\(tier)_MODEL"] = target.model
        }
        for cloud in ["BEDROCK", "VERTEX", "FOUNDRY"] { variables["CLAUDE_CODE_USE_" + cloud] = "" }
        // The user's settings files would override the environment, but not --settings.
        var object = JSONObject()
        for name in variables.keys.sorted() {
            object.add(.string(variables[name] ?? ""), for: name)
        }
        return Invocation(
            arguments: ["--settings", path] + arguments, environment: variables,
            file: .members(["env": .object(object)]))
    }

    private static func opencode(_ target: Target, _ arguments: [String]) -> Invocation {
        let model = JSONValue.members([
            "limit": .members([
                "context": .integer(Int64(target.contextLength)),
                "output": .integer(Int64(target.responseTokenCount)),
            ]),
            "modalities": .members([
                "input": target.inputModalities, "output": .array([.string("text")]),
            ]),
        ])
        let provider = JSONValue.members([
            "npm": .string("@ai-sdk/openai-compatible"), "name": .string("BoredMesh"),
            "options": .members([
                "baseURL": .string(target.url + "/v1"), "apiKey": .string(target.key),
            ]),
            "models": JSONValue.null.with(target.model, model),
        ])
        let name = JSONValue.string("bored/" + target.model)
        let settings = JSONValue.members([
            "provider": .members(["bored": provider]), "model": name, "small_model": name,
        ])
        return Invocation(
            arguments: arguments, environment: ["OPENCODE_CONFIG_CONTENT": settings.text])
    }

    private static func aider(_ target: Target, _ arguments: [String], _ path: String)
        -> Invocation
    {
        let name = "openai/" + target.model
        let metadata = JSONValue.members([
            "max_input_tokens": .integer(Int64(target.contextLength)),
            "max_output_tokens": .integer(Int64(target.responseTokenCount)),
            "max_tokens": .integer(Int64(target.responseTokenCount)),
            "litellm_provider": .string("openai"), "mode": .string("chat"),
            "supports_vision": .bool(target.acceptsImages),
        ])
        // Options, unlike environment variables, also win over a project's .env file.
        let options =
            ["--model", "--weak-model", "--editor-model"].flatMap { [$0, name] } + [
                "--timeout", "\(timeoutSeconds)", "--openai-api-base", target.url + "/v1",
                "--model-metadata-file", path,
            ]
        return Invocation(
            arguments: options + arguments, environment: ["AIDER_OPENAI_API_KEY": target.key],
            file: JSONValue.null.with(name, metadata))
    }
}
