import Primitives
import Store
import TextInput

/// An option of `bored node` or `bored serve` as a setting of its installed service.
struct ServiceSetting {
    let service: SystemService
    /// The option under the name that `bored service set` has for it.
    let option: OptionSpecification

    static let all =
        ofNode.map { ServiceSetting(service: .node, option: $0) }
        + ofServer.map { ServiceSetting(service: .server, option: $0) }

    private static let ofNode = NodeCommand.specification.options.filter {
        !isReserved($0) && $0 != .config && $0 != .json && $0 != SharedData.option
    }

    /// A name that both commands have means the node's option. The server's is available only if
    /// it has a second name.
    static let ofServer = ServeCommand.specification.options.compactMap {
        option -> OptionSpecification? in
        guard NodeCommand.specification.option(option.name) != nil else { return option }
        let names: [OptionName: OptionName] = [
            .listen: .apiListen, .model: .apiModel, .cache: .apiCache,
        ]
        return names[option.name].map {
            OptionSpecification($0, option.kind, option.help, variable: option.name.rawValue)
        }
    }

    /// The options of `bored node` that choose a swarm or a data directory. `bored service set`
    /// refuses them, because the server and users' commands have to agree with the node on both.
    static let reserved = NodeCommand.specification.options.filter(isReserved).map { option in
        OptionSpecification(
            option.name, option.kind, "refused; see bored join and bored model move")
    }

    private static func isReserved(_ option: OptionSpecification) -> Bool {
        option == .data || ServiceSwarm.variables.contains(option.environmentName)
    }

    /// Finds a setting by its option's name, without dashes.
    static func named(_ name: String) throws -> ServiceSetting {
        if let setting = all.first(where: { $0.option.name.rawValue == name }) { return setting }
        guard !reserved.contains(where: { $0.name.rawValue == name }) else {
            throw UsageError(
                "--\(name) cannot be changed for the node alone. "
                    + (name == "data"
                        ? "To move the models to another disk, run: sudo bored model move DIR"
                        : "To move this computer to another fleet, run: bored join CODE"))
        }
        let hint = nearest(to: name, among: all.map(\.option.name.rawValue)).map {
            "Did you mean \($0)?"
        }
        throw UsageError(
            "The installed services have no setting '\(name)'. "
                + (hint ?? "See bored service set --help."))
    }

    /// The value of a command-line option, written as its environment variable takes it.
    func text(in settings: Settings) throws -> String {
        guard option.kind != .flag else { return "1" }
        let values = settings.list(option.name)
        guard !values.contains(where: \.trimmingSpaces.isEmpty) else {
            throw UsageError(
                "--\(option.name) needs a value. To return to the default, run: sudo bored service "
                    + "unset \(option.name)")
        }
        guard !values.joined().utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) else {
            throw UsageError("--\(option.name) cannot contain control characters.")
        }
        if case .list = option.kind, values.contains(where: { $0.contains(",") }) {
            throw UsageError("--\(option.name) cannot contain a comma. Repeat it for each value.")
        }
        if option.name == .keyFile, !values.allSatisfy({ $0.hasPrefix("/") }) {
            throw UsageError("--key-file takes an absolute path, such as /etc/bored/api-key.")
        }
        return values.joined(separator: ",")
    }

    /// Throws the usage error with which a service would refuse the values in its settings file.
    /// Faults that show only when it starts, such as a port in use, are not detected.
    static func validate(_ file: EnvironmentFile, of service: SystemService) throws {
        let command = service == .node ? NodeCommand.specification : ServeCommand.specification
        let variables = all.filter { $0.service == service }.map(\.option.environmentName)
        let settings = try Settings(
            command, arguments: [],
            environment: { variables.contains($0) ? file[$0] : nil }, readFile: { _ in nil })
        for option in command.options where option.form == "SIZE" {
            _ = try settings.byteCount(option.name)
        }
        switch service {
        case .node: try validateNode(settings)
        case .server: try validateServer(settings)
        }
    }

    private static func validateServer(_ settings: Settings) throws {
        let hasKey =
            try ServeCommand.key(settings) != nil || ServeCommand.hasCustomers(settings)
        _ = try ServeCommand.addresses(settings, hasKey: hasKey)
        _ = try (settings.precision(), settings.check(), settings.privateLayerCount())
        _ = try (settings.seconds(.wait), settings.percentage(.draftLimit, in: 0...1_000))
        _ = try settings.integer(.imageTokens, in: 1...Limits.positionCount)
        // A Host header never contains a slash, so a URL would match no request.
        if let url = settings.list(.host).first(where: { $0.contains("/") }) {
            throw UsageError("--host takes a name such as chat.example.org, not '\(url)'.")
        }
    }

    private static func validateNode(_ settings: Settings) throws {
        _ = try settings.address(.listen)
        _ = try settings.contactNames(of: MainlineAccess.option.name)
        _ = try settings.layerLimit()
        _ = try settings.integer(.keep, in: 0...Limits.cacheKeepSecondsMaximum)
        _ = try (settings.contactNames(), settings.advertisedAddresses(), settings.metricsAddress())
        _ = try (settings.threadCount(), settings.kernelLevel(), settings.presence())
        _ = try (settings.group(), settings.watts(), settings.price(), settings.nodeName())
        for warning in try settings.unmetLimits(store: Installation.store) + settings.jobWarnings()
        {
            Console.note("Warning: \(warning.text)")
        }
    }
}
