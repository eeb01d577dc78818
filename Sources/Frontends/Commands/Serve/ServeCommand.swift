import APIServer
import Circle
import Diagnosing
import Discovery
import Gateway
import Generating
import Glibc
import HTTP
import Identity
import JSON
import Membership
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Trust

/// `bored serve`: runs the gateway, which exposes the mesh through standard LLM HTTP APIs.
enum ServeCommand: Command {
    static let specification = CommandSpecification(
        "serve", "serve OpenAI-, Anthropic- and Ollama-compatible HTTP APIs",
        options: OptionSpecification.joined(
            [
                .init(
                    .listen, .list("ADDR:PORT"),
                    "address to listen on (default: 127.0.0.1:7777 and [::1]:7777)",
                    variable: "listen"),
                .init(
                    .key, .value("TEXT"), "require an API key, and give this one full access"),
                .init(
                    .keyFile, .value("FILE"),
                    "read the API key from FILE, keeping it out of process lists"),
                .init(
                    .noKey, .flag,
                    "allow other machines without a key: anyone who can reach the port"),
                .init(
                    .host, .list("NAME"), "host name to accept, such as that of a reverse proxy"),
                .init(
                    .origin, .list("URL"),
                    "allow browser requests from this origin, such as https://chat.example"),
            ], ServiceOptions.all, [.chatTemplate, .imageTokens, .watts, .price, .json]),
        notes: [
            "The API base URL is http://127.0.0.1:7777/v1, and the web UI is at",
            "http://127.0.0.1:7777/. After SIGTERM or SIGINT, running responses get 20 seconds to",
            "finish; a second signal stops the server immediately. To give customers their own",
            "keys and quotas, see bored api-key add.",
        ])

    private static func customers(in path: String, of fleet: Fleet?) throws -> CustomerAccounts {
        try CustomerAccounts(
            directory: path,
            terms: { fleet.flatMap { DataDirectory.policies(of: $0, in: path).terms } },
            log: { Console.note("(\($0))") })
    }

    /// Whether the installed server has customers, whose keys protect it as well as the owner's.
    static func hasCustomers(_ settings: Settings) throws -> Bool {
        try TargetDirectory(settings, isOfService: true).change { directory in
            let customers = try customers(in: directory.path, of: nil)
            defer { customers.finish() }
            return customers.requiresKey
        }
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let key = try key(settings)
        let (data, watts) = (try settings.dataDirectory(), try settings.watts())
        let customers = try customers(in: data.path, of: settings.swarm.fleet)
        defer { customers.finish() }
        let listen = try addresses(settings, hasKey: key != nil || customers.requiresKey)
        try settings.mesh.enlist(data)
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        var gateway = GatewaySettings(
            listen: listen, service: try ServiceOptions.answering(settings, as: identity),
            customers: customers, data: data)
        gateway.service.runBatches(as: "serve \(listen)")
        gateway.service.session.loop.node.trust.isServer = true
        gateway.access = AccessRules(
            hosts: settings.list(.host), origins: settings.list(.origin), key: key)
        gateway.isInstalled = data.path == Installation.path
        gateway.access.isInstalled = gateway.isInstalled
        gateway.price = try settings.price()
        gateway.log = { Console.note("(\($0))") }
        gateway.watts = watts
        gateway.encodeQRCode = { QRCode($0)?.rows }
        gateway.commandOptions = commandOptions(settings, data: data.path)
        gateway.isOutdated = { isOutdated(settings, data) }
        gateway.copyModel = { try settings.copyFromFleet($0) { $0.kind != .chat } }
        if !settings.flag(.alone) {
            gateway.diagnose = { [computer = RecentCondition(settings)] view in
                var sight = MeshSight(view.health, states: view.states, fleet: view.fleet)
                sight.hasProbed = false
                return Diagnosis(of: computer.current, seeing: sight).summary
            }
        }
        let token = OwnerToken(continuing: environmentValue(tokenVariable))
        gateway.access.ownerToken = token.text
        let server = try open(gateway, isChosen: !settings.list(.listen).isEmpty, data: data)
        let bound = server.addresses
        do {
            try token.publish(in: data.path, for: bound, isForGroup: gateway.isInstalled)
        } catch {
            Console.note("(the web UI cannot manage models: \(error))")
        }
        defer { token.withdraw(in: data.path, for: bound) }
        let running = RunningServer(
            addresses: bound, isKeyless: key == nil && settings.flag(.noKey))
        if gateway.isInstalled || running.servesNetwork { running.announce(in: data.path) }
        defer { running.withdraw(from: data.path) }
        for address in bound {
            if settings.wantsJSON {
                var line = JSONLine()
                line.add("listening", "http://\(address)")
                Console.line(line.text)
            } else {
                Console.note("listening on http://\(address)/v1")
            }
        }
        guard server.run() else { return 0 }
        // The C strings outlive the call, and the server's threads have ended.
        unsafe setenv(tokenVariable, token.text, 1)
        throw Restart()
    }

    /// Carries the owner token across a change of swarm, so that open pages keep their controls.
    private static let tokenVariable = "BORED_CONTINUED_TOKEN"

    /// Whether the local node has moved to a swarm that the server would use if it started now.
    private static func isOutdated(_ settings: Settings, _ data: DataDirectory) -> Bool {
        let node =
            data.runningNode()
            ?? (data.isDefault ? RunningNode.ofInstalledService() : nil)
        // A computer that comes back to its household may have a new key.
        guard let node, !settings.flag(.alone),
            node.swarm != settings.swarm || settings.mesh.isHome
        else {
            return false
        }
        let fresh = try? Settings(
            specification, arguments: Array(CommandLine.arguments.dropFirst(2)),
            environment: environmentValue,
            readFile: SwarmChoice.localFile)
        return fresh?.swarm == node.swarm
            && (node.swarm != settings.swarm || fresh?.mesh.code != settings.mesh.code)
    }

    /// The server's data directory and swarm options, as environment variables for the `bored
    /// model` commands that it runs. Unlike arguments, these keep an invite code out of process
    /// lists, and a command ignores those that it has no use for.
    private static func commandOptions(_ settings: Settings, data: String) -> [String] {
        let options = OptionSpecification.ways + [.swarm, .data]
        return options.filter { settings.isSet($0.name) }.map { option in
            let values = settings.list(option.name)
            return option.environmentName + "="
                + (option == .data ? data : values.joined(separator: ","))
        }
    }

    /// Starts the API server. If the default IPv6 address can't be bound, it listens only on the
    /// default IPv4 address.
    private static func open(
        _ settings: GatewaySettings, isChosen: Bool, data: DataDirectory
    ) throws -> GatewayServer {
        do {
            return try GatewayServer(settings)
        } catch let error as HTTPError {
            guard !isChosen, let first = settings.listen.first, error.address != first else {
                throw CommandError(ownServerSentence(for: error, data: data) ?? "\(error)")
            }
            var settings = settings
            settings.listen = [first]
            return try GatewayServer(settings)
        }
    }

    /// What to do if the port is taken by another `bored serve`; nil if it is not.
    private static func ownServerSentence(for error: HTTPError, data: DataDirectory) -> String? {
        guard error.code == EADDRINUSE, let wanted = error.address else { return nil }
        let server = LocalServer(listeningOn: wanted)
        let address = server.address
        // llama.cpp replies like this to `/health`, and Ollama to `/`, but only we do both.
        guard server.isRunning,
            HTTPProbe.get("/", at: address, patience: .seconds(2))?.hasSuffix("Ollama is running")
                == true
        else { return nil }
        let isOwn = OwnerToken.find(for: address, in: [data.path]) != nil
        let remedy =
            Installation.isPresent && (!isOwn || data.path == Installation.path)
            ? "To change the installed server's options, use sudo bored service set, such as with "
                + "--host NAME or --api-listen ADDR:PORT."
            : "To change its options, stop it first."
        return "BoredMesh's API server is already running at http://\(address). \(remedy) For a "
            + "second server, choose another port with --listen."
    }

    static func key(_ settings: Settings) throws -> String? {
        var key = settings.string(.key)
        var name = "--key"
        if let path = settings.string(.keyFile) {
            guard key == nil else {
                throw UsageError("--key and --key-file cannot be combined.")
            }
            // Editors add a trailing newline.
            let text = String(decoding: try FileBytes.read(path), as: UTF8.self)
            key = String(text.trimmingSpaces)
            name = "The key in \(path)"
        }
        guard let key else { return nil }
        guard !key.isEmpty else { throw UsageError("\(name) must not be empty.") }
        // The key must be a single token in a header, and clients encode non-ASCII text
        // inconsistently.
        guard key.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw UsageError(
                "\(name) contains a space or a character that clients cannot send in a header. Use "
                    + "only ASCII letters, digits and punctuation.")
        }
        return key
    }

    static func addresses(_ settings: Settings, hasKey: Bool) throws -> [PeerAddress] {
        let named = try settings.list(.listen).map { text in
            guard let address = PeerAddress(text) else {
                throw UsageError(
                    "--listen takes an address and a port, such as 127.0.0.1:7777, not '\(text)'.")
            }
            return address
        }
        if let open = named.first(where: { !$0.isLoopback }), !hasKey, !settings.flag(.noKey) {
            throw UsageError(
                "Other machines could reach \(open). Require a key with --key-file FILE, or allow "
                    + "everyone with --no-key.")
        }
        guard named.isEmpty else { return named }
        return [
            PeerAddress(127, 0, 0, 1, port: 7777), PeerAddress(high: 0, low: 1, port: 7777),
        ]
    }
}
