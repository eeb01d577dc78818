import Chats
import Glibc
import JSON
import Platform
import Primitives
import Store

/// `bored launch`: starts a coding agent with a model of the mesh.
enum LaunchCommand: Command {
    static let specification = CommandSpecification(
        "launch", "start a coding agent with one of your models: \(names)",
        operands: "AGENT [-- ARGUMENTS...]", operandCount: 1...Int.max,
        options: OptionSpecification.joined(
            [.serverAddress], ServiceOptions.all, [.chatTemplate, .imageTokens],
            [.init(.dryRun, .flag, "print the agent's settings as shell commands, and stop")]),
        notes: [
            "The agent uses the running API server; set BORED_KEY if that needs a key. If there",
            "is none, or with any option but --model and --listen, a server is started for it.",
            "The agent's configuration files are not changed.",
            "exit codes: those of the agent, 1 it could not be started, 64 usage error.",
        ])

    private static var names: String {
        CodingAgent.allCases.map(\.rawValue).joined(separator: ", ")
    }
    /// How long a new server may take to learn of the models on other computers.
    private static let searchTime = Interval.seconds(5)

    static func run(_ settings: Settings) throws -> Int32 {
        let word = settings.operands[0]
        guard let agent = CodingAgent(rawValue: word == "claude-code" ? "claude" : word) else {
            throw UsageError("'\(word)' is not a known agent. Choose one of: \(names).")
        }
        guard !settings.flag(.dryRun) else { return try rehearse(agent, settings) }
        let program = try path(of: agent)
        var server = try LocalServer(settings)
        let own = try needsOwnServer(settings, server) ? TemporaryServer(settings) : nil
        defer { own?.stop() }
        if let own { server = LocalServer(address: try own.address(), key: own.key) }
        let target = try target(
            settings.string(.model), on: server, patience: own == nil ? .zero : searchTime)
        Console.note("(\(target.model), with a context of \(target.contextLength) tokens)")
        if target.contextLength < target.modelContextLength {
            Console.note(
                "(that is what fits in the memory for KV caches. For more, use --kv-cache q8 or "
                    + "\(Installation.command(setting: "--cache SIZE")))")
        }
        Suitability(agent: agent, target: target, server: server).report()
        let directory = try TemporaryDirectory(prefix: "bored-launch")
        let file = directory.path + "/settings.json"
        var invocation = agent.invocation(
            target, arguments: Array(settings.operands.dropFirst()), file: file)
        invocation.environment.merge(bypassingProxies(for: target.url)) { own, _ in own }
        if let contents = invocation.file { try Files.write(Array(contents.text.utf8), to: file) }
        let code = try run(program, invocation, beside: own)
        _ = consume directory
        return code
    }

    /// Prints the commands that would start an agent with a running server.
    private static func rehearse(_ agent: CodingAgent, _ settings: Settings) throws -> Int32 {
        let server = try LocalServer(settings)
        guard try !needsOwnServer(settings, server) else {
            throw UsageError(
                "--dry-run needs a running server, and takes only --model and --listen. Start one "
                    + "with bored serve.")
        }
        let target = try target(settings.string(.model), on: server, patience: .zero)
        let file = "bored-\(agent.rawValue).json"
        let invocation = agent.invocation(
            target, arguments: Array(settings.operands.dropFirst()), file: file)
        let variables = invocation.environment.merging(bypassingProxies(for: target.url)) { $1 }
        for (name, value) in variables.sorted(by: { $0.key < $1.key }) {
            Console.line("export \(name)=\(shellQuoted(value))")
        }
        if let contents = invocation.file {
            Console.line("printf '%s\\n' \(shellQuoted(contents.text)) > \(file)")
        }
        Console.line(
            ([agent.rawValue] + invocation.arguments).map(shellQuoted).joined(separator: " "))
        return 0
    }

    /// The variables that keep an agent from sending its prompts to an HTTP proxy.
    private static func bypassingProxies(for url: String) -> [String: String] {
        let authority = url.dropFirst("http://".count)
        let host = authority[..<(authority.lastIndex(of: ":") ?? authority.endIndex)]
            .filter { $0 != "[" && $0 != "]" }
        let own = ["no_proxy", "NO_PROXY"].compactMap(environmentValue).filter { !$0.isEmpty }
        let list = own.contains("*") ? "*" : (own.prefix(1) + [String(host)]).joined(separator: ",")
        return ["no_proxy": list, "NO_PROXY": list]
    }

    private static func needsOwnServer(_ settings: Settings, _ server: LocalServer) throws -> Bool {
        let others = settings.typedNames.subtracting([.model, .listen, .config, .dryRun]).sorted()
        guard settings.typedNames.contains(.listen) else {
            return !others.isEmpty || settings.flag(.alone) || !server.isRunning
        }
        guard let other = others.first else { return false }
        throw UsageError("--listen names a running server, which --\(other) can't change.")
    }

    /// Finds an agent's program on the search path, or where its own installer puts it.
    private static func path(of agent: CodingAgent) throws(CommandError) -> String {
        let home = environmentValue("HOME") ?? ""
        let directories =
            (environmentValue("PATH") ?? "").split(separator: ":").map(String.init)
            + [home + "/.local/bin", home + "/.opencode/bin"]
        // The C string outlives the call.
        let found = directories.map { $0 + "/" + agent.rawValue }
            .first { unsafe access($0, X_OK) == 0 && !Files.isDirectory($0) }
        guard let found else {
            throw CommandError(
                "\(agent.rawValue) is not on the PATH. Install it with: \(agent.installCommand)")
        }
        return found
    }

    /// Runs an agent on this terminal to its end, and returns its exit code.
    private static func run(
        _ program: String, _ invocation: CodingAgent.Invocation, beside server: TemporaryServer?
    ) throws -> Int32 {
        Console.flush()
        let signals = try SignalPipe()
        let child = try ChildProcess(
            path: program, arguments: invocation.arguments,
            environment: environment(with: invocation.environment))
        while true {
            if let code = child.exitCode() { return Int32(code) }
            // The terminal sends Ctrl-C to the agent too, which decides what it means.
            if let number = signals.take(), number != SIGINT { kill(child.processID, number) }
            if let server { server.read() } else { usleep(100_000) }
        }
    }

    // MARK: the model

    private static func target(
        _ name: String?, on server: LocalServer, patience: Interval
    ) throws(CommandError) -> CodingAgent.Target {
        let deadline = SystemClock.now() + patience
        while true {
            do throws(CommandError) {
                if let name { return try target(name, on: server) }
                return try target(onlyModel(on: server), on: server)
            } catch {
                guard SystemClock.now() < deadline else { throw error }
                usleep(250_000)
            }
        }
    }

    private static func target(_ name: String, on server: LocalServer) throws(CommandError)
        -> CodingAgent.Target
    {
        let escaped = name.utf8.map { "%" + String(Int($0) + 256, radix: 16).dropFirst() }.joined()
        let model = try server.call("/v1/models/" + escaped)
        guard model["kind"]?.string == "text", let id = model["id"]?.string,
            let contextLength = model["context_length"]?.integer
        else { throw CommandError("'\(name)' can't generate text. Choose another --model.") }
        let usable = model["usable_context_length"]?.integer ?? contextLength
        guard usable > 0 else {
            throw CommandError("'\(name)' does not fit in the free memory. See bored status.")
        }
        return CodingAgent.Target(
            url: "http://\(server.address)", key: server.key ?? "none", model: id,
            contextLength: usable, modelContextLength: contextLength,
            acceptsImages: model["accepts_images"]?.bool ?? false,
            thinks: model["capabilities"]?["thinking"]?["supported"]?.bool ?? false)
    }

    /// The server's one text model, apart from the built-in one.
    private static func onlyModel(on server: LocalServer) throws(CommandError) -> String {
        let models = (try server.call("/v1/models")["data"]?.array ?? [])
            .filter { $0["kind"]?.string == "text" }.compactMap { $0["id"]?.string }
            .filter { $0 != EmbeddedModel.name }
        if models.isEmpty,
            let blocked = server.mesh()?.listing.models.first(where: {
                $0.kind == "chat" && !$0.isBuiltIn
            })
        {
            // Asking for it says why it can't run.
            return blocked.name
        }
        guard models.count == 1 else {
            throw CommandError(
                models.isEmpty
                    ? "There is no model for an agent. Download one with bored pull."
                    : "Choose a model with --model: \(models.joined(separator: ", ")).")
        }
        return models[0]
    }
}
