import Primitives
import Store
import TextInput

/// The options of `bored node` as settings of the installed service: which of them can be changed,
/// and which values they take.
enum InstalledNodeOptions {
    /// The options of `bored node` that `bored service set` can save for the installed node.
    static let settable = NodeCommand.specification.options.filter {
        !isReserved($0) && $0 != .config && $0 != .json && $0 != SharedData.option
    }

    /// The options of `bored node` that choose a swarm or a data directory. `bored service set`
    /// refuses them, because the gateway and users' commands have to agree with the node on both.
    static let reserved = NodeCommand.specification.options.filter(isReserved).map { option in
        OptionSpecification(
            option.name, option.kind, "refused; see bored join and bored model move")
    }

    private static func isReserved(_ option: OptionSpecification) -> Bool {
        option == .data || ServiceSwarm.variables.contains(option.environmentName)
    }

    /// Finds an option that can be saved for the installed node by its name, without dashes.
    static func option(named name: String) throws -> OptionSpecification {
        if let option = settable.first(where: { $0.name.rawValue == name }) { return option }
        guard !reserved.contains(where: { $0.name.rawValue == name }) else {
            throw UsageError(
                "--\(name) cannot be changed for the node alone. "
                    + (name == "data"
                        ? "To move the models to another disk, run: sudo bored model move DIR"
                        : "To move this computer to another fleet, run: bored join CODE"))
        }
        let hint = nearest(to: name, among: settable.map(\.name.rawValue)).map {
            "Did you mean \($0)?"
        }
        throw UsageError(
            "The installed node has no setting '\(name)'. "
                + (hint ?? "See bored service set --help."))
    }

    /// The value of a command-line option, written as its environment variable takes it.
    static func text(of option: OptionSpecification, in settings: Settings) throws -> String {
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
        return values.joined(separator: ",")
    }

    /// Throws the usage error with which `bored node` would refuse the values in its settings file.
    /// Faults that show only when a node starts, such as a port in use, are not detected.
    static func validate(_ file: EnvironmentFile) throws {
        let variables = settable.map(\.environmentName)
        let settings = try Settings(
            NodeCommand.specification, arguments: [],
            environment: { variables.contains($0) ? file[$0] : nil }, readFile: { _ in nil })
        for option in settable where option.form == "SIZE" {
            _ = try settings.byteCount(option.name)
        }
        _ = try settings.address(.listen)
        _ = try settings.contactNames(of: MainlineAccess.option.name)
        _ = try settings.layerLimit()
        _ = try settings.integer(.keep, in: 0...Limits.cacheKeepSecondsMaximum)
        _ = try (settings.contactNames(), settings.advertisedAddresses(), settings.metricsAddress())
        _ = try (settings.threadCount(), settings.kernelLevel(), settings.presence())
        _ = try (settings.group(), settings.watts(), settings.price(), settings.nodeName())
        for warning in try settings.unmetLimits(store: Installation.store) + settings.jobWarnings()
        {
            Console.note("Warning: \(warning.sentence) \(warning.remedy)")
        }
    }
}
