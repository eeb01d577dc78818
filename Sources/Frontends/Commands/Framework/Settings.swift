import Identity
import JSON
public import Membership
import Platform
public import Primitives
import TextInput

/// The resolved options of one command: defaults < config file < environment < command line.
///
/// The file (`--config PATH` or `BORED_CONFIG`) is a JSON object keyed by option name. A list
/// option is an array in the file and comma-separated in the environment.
public struct Settings: Sendable {
    public let command: CommandSpecification
    public let operands: [String]
    public let wantsHelp: Bool
    private let values: [OptionName: [String]]
    /// The names of the options that the user set explicitly, on the command line, in the
    /// environment or in the config file.
    private let setNames: Set<OptionName>
    /// The names of the options that were given on the command line, as opposed to the environment
    /// or the config file.
    let typedNames: Set<OptionName>
    /// The version of the running program, which `bored node` reports to its peers.
    var software: SoftwareVersion?
    /// The swarm that the options stand for. Use its peers and data directory, not theirs.
    public let mesh: ResolvedSwarm

    /// Resolves a command's options from its arguments, the environment, the config file and the
    /// defaults. `readFile` returns a file's contents, or nil if it cannot be read.
    public init(
        _ command: CommandSpecification, arguments: [String],
        environment: (String) -> String?, readFile: (String) -> [UInt8]?
    ) throws {
        let parsed = try ParsedArguments(arguments, of: command)
        self.command = command
        operands = parsed.operands
        wantsHelp = parsed.wantsHelp
        var values: [OptionName: [String]] = [:]
        let path = parsed.values[.config]?.first ?? environment("BORED_CONFIG")
        if let path, !path.isEmpty, !wantsHelp {
            guard let bytes = readFile(path) else {
                throw UsageError("Cannot read the configuration file \(path).")
            }
            try Self.read(bytes, path: path, of: command, into: &values)
        }
        var codes = values[.join] ?? []
        for option in command.options {
            guard let text = environment(option.environmentName), !text.isEmpty else { continue }
            values[option.name] = try Self.value(text, of: option)
            if option.name == .join { codes.append(text) }
        }
        for option in command.options {
            if let given = parsed.values[option.name] { values[option.name] = given }
        }
        setNames = Set(values.keys)
        typedNames = Set(parsed.values.keys)
        var choice = SwarmChoice(data: values[.data]?.last, environment: environment)
        choice.role = ["node": .node, "serve": .server][command.name] ?? .command
        (choice.swarmName, choice.fleetKey) = (values[.swarm]?.last, values[.fleet]?.last)
        (choice.codes, choice.peers) = (codes + (parsed.values[.join] ?? []), values[.peer] ?? [])
        choice.isAlone = values[.alone]?.last == "true"
        mesh =
            wantsHelp || command.option(.swarm) == nil
            ? ResolvedSwarm(peers: choice.peers, data: choice.data) : try choice.resolve(readFile)
        if parsed.values[.join]?.count == 2, !wantsHelp,
            mesh.lentTo == nil || mesh.givenCode == nil
        {
            throw UsageError("--join takes two codes only if exactly one is a curated swarm's.")
        }
        for option in command.options where values[option.name] == nil {
            if let standard = option.standard { values[option.name] = [standard] }
        }
        self.values = values
    }

    /// The settings of a client that a command runs for its own purposes.
    init(client choice: SwarmChoice, wait: String? = nil, looksAround: Bool = true) throws {
        (command, operands, wantsHelp) = (CommandSpecification("", ""), [], false)
        values = [.wait: [wait ?? "5"], .noLocalDiscovery: ["\(!looksAround)"]]
        (setNames, typedNames, mesh) = (wait == nil ? [] : [.wait], [], try choice.resolve())
    }

    // MARK: Accessors

    /// Whether the user set an option explicitly, on the command line, in the environment or in the
    /// config file. If not, it has its default value, if any.
    public func isSet(_ name: OptionName) -> Bool { setNames.contains(name) }
    public func flag(_ name: OptionName) -> Bool { values[name]?.last == "true" }
    public func string(_ name: OptionName) -> String? { values[name]?.last }
    public func list(_ name: OptionName) -> [String] { values[name] ?? [] }

    /// Parses a command-line option's value as an integer, and throws unless it is in `range`. Nil
    /// if the option is not set.
    public func integer(_ name: OptionName, in range: ClosedRange<Int>) throws(UsageError) -> Int? {
        guard let text = string(name) else { return nil }
        guard let value = Int(text), range.contains(value) else {
            throw wrong(name, text, "an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// Parses a command-line option's value as a whole percentage in `range`, with or without
    /// the percent sign. Nil if the option is not set.
    public func percentage(_ name: OptionName, in range: ClosedRange<Int>) throws(UsageError)
        -> Int?
    {
        guard let text = string(name) else { return nil }
        guard let value = Int(text.dropLast(text.hasSuffix("%") ? 1 : 0)), range.contains(value)
        else {
            throw wrong(name, text, "an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// Parses a command-line option's value as a number, and throws unless it is in `range`. Nil if
    /// the option is not set.
    public func number(_ name: OptionName, in range: ClosedRange<Double>) throws(UsageError)
        -> Double?
    {
        guard let text = string(name) else { return nil }
        guard let value = Double(text), range.contains(value) else {
            throw wrong(name, text, "a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// Parses a command-line option's value as a number, and throws unless it is greater than
    /// `lower` and at most `upper`. Nil if the option is not set.
    public func number(_ name: OptionName, above lower: Double, upTo upper: Double)
        throws(UsageError) -> Double?
    {
        guard let value = try number(name, in: lower...upper) else { return nil }
        guard value > lower else {
            throw wrong(name, string(name) ?? "", "a number above \(lower) and at most \(upper)")
        }
        return value
    }

    /// Parses a command-line option's value as a random seed, which can be any unsigned 64-bit
    /// integer.
    public func seed(_ name: OptionName) throws(UsageError) -> UInt64? {
        guard let text = string(name) else { return nil }
        guard let value = UInt64(text) else {
            throw wrong(name, text, "an unsigned 64-bit integer")
        }
        return value
    }

    /// Parses a command-line option's value as a size in bytes, such as `512`, `300M`, `2G` or
    /// `1.5GiB`. Units are powers of 1024. A bare number too small to mean bytes is refused.
    public func byteCount(_ name: OptionName) throws(UsageError) -> Int? {
        guard let text = string(name) else { return nil }
        guard let count = parseByteCount(text) else {
            throw wrong(name, text, "a size such as 512M or 2G")
        }
        guard let amount = Double(text), let unit = Self.forgottenUnit(of: amount, for: name) else {
            return count
        }
        let variable = typedNames.contains(name) ? nil : command.option(name)?.environmentName
        throw UsageError(
            "--\(name) \(text)\(variable.map { " (\($0))" } ?? "") has no unit, so it would mean "
                + "\(text) bytes. Did you mean \(text)\(unit)?")
    }

    /// The unit that the user probably had in mind, or nil if the number can be meant as bytes.
    private static func forgottenUnit(of amount: Double, for name: OptionName) -> String? {
        let bounds: (gibibytes: Double, mebibytes: Double) =
            switch name {
            // A task may print only a few bytes, and may need only one page of WebAssembly memory.
            case .maxOutput: (0, 1)
            case .maxMemory: (5, 65_536)
            case .disk, .curatedDisk: (5_000, 100_000)
            default: (256, 100_000)
            }
        guard amount > 0, amount < bounds.mebibytes else { return nil }
        return amount < bounds.gibibytes ? "G" : "M"
    }

    /// Parses a command-line option's value as an `ADDR:PORT` to bind a socket to. A bare port
    /// means all addresses.
    public func address(_ name: OptionName) throws(UsageError) -> PeerAddress? {
        guard let text = string(name) else { return nil }
        guard let address = PeerAddress(text) else {
            throw wrong(name, text, "an address such as 0.0.0.0:7777")
        }
        return address
    }

    private func wrong(_ name: OptionName, _ text: String, _ expected: String) -> UsageError {
        UsageError("--\(name) takes \(expected), not '\(text)'.")
    }

    // MARK: Sources

    private static func value(_ text: String, of option: OptionSpecification) throws(UsageError)
        -> [String]
    {
        switch option.kind {
        case .value: return [text]
        case .list: return text.split(separator: ",").map { String($0.trimmingSpaces) }
        case .flag: return try flag(text, of: option.environmentName)
        }
    }

    private static func flag(_ text: String, of name: String) throws(UsageError) -> [String] {
        guard let isSet = ["1": true, "true": true, "0": false, "false": false][text] else {
            throw UsageError("\(name) must be 1 or 0, not '\(text)'.")
        }
        return [isSet ? "true" : "false"]
    }

    private static func read(
        _ bytes: [UInt8], path: String, of command: CommandSpecification,
        into values: inout [OptionName: [String]]
    ) throws(UsageError) {
        let document: JSONValue
        do throws(DataError) {
            document = try TextDecoding.json(bytes, of: "The configuration file \(path)")
        } catch {
            throw UsageError(error.description)
        }
        guard let object = document.object else {
            throw UsageError("The configuration file \(path) is not a JSON object.")
        }
        for (name, value) in zip(object.keys, object.values) {
            // Several commands can share one file.
            guard let option = OptionName(rawValue: name).flatMap(command.option) else {
                if OptionName(rawValue: name) != nil { continue }
                throw UsageError("In \(path), '\(name)' is not an option of any command.")
            }
            let texts = value.array?.map(text) ?? [text(value)]
            let isList = if case .list = option.kind { true } else { false }
            guard !texts.contains(nil), isList || option.takesFiles || value.array == nil else {
                throw UsageError("In \(path), '\(name)' cannot be \(value.kind).")
            }
            values[option.name] = texts.compactMap { $0 }
            if case .flag = option.kind, let text = texts.first ?? nil {
                values[option.name] = try Self.flag(text, of: "In \(path), '\(name)'")
            }
        }
    }

    private static func text(_ value: JSONValue) -> String? {
        switch value {
        case .string(let text): text
        case .integer(let value): String(value)
        case .number(let value): String(value)
        case .bool(let value): value ? "true" : "false"
        default: nil
        }
    }
}

/// The kind of argument that a command-line option takes: none, one value, or a list.
public enum OptionKind: Hashable, Sendable {
    /// A command-line option that takes no argument, such as `--json`.
    case flag
    /// A command-line option that takes one value. The associated string names the value in the
    /// help, such as `ADDR:PORT`.
    case value(String)
    /// A command-line option that can be repeated, with one value each time, such as `--peer`.
    case list(String)
}

/// Describes one option of a command, for the parser, help, man pages and completions.
public struct OptionSpecification: Hashable, Sendable {
    /// The command-line option's name without leading dashes, such as `max-tokens`.
    public var name: OptionName
    public var kind: OptionKind
    public var help: String
    /// The command-line option's default value, which the help also shows.
    public var standard: String?
    /// The word that replaces the option's name in its environment variable, such as an irregular
    /// plural for a repeatable option.
    public var variable: String?
    /// Whether the option may be repeated or followed by more values, as a shell's wildcard gives
    /// them. Its environment variable is one path.
    private(set) var takesFiles = false
    /// The heading under which a long help text lists the option. Nil for the first part.
    func group(in command: CommandSpecification) -> String? {
        command.name == "service set" && ServiceSetting.ofServer.contains(self)
            ? "API server" : OptionGroups.title(of: name)
    }

    public init(
        _ name: OptionName, _ kind: OptionKind, _ help: String, standard: String? = nil,
        variable: String? = nil
    ) {
        self.variable = variable
        self.name = name
        self.kind = kind
        self.help = help
        self.standard = standard
    }

    /// An option for one or more paths, which `Settings.list` returns.
    static func files(_ name: OptionName, _ help: String) -> OptionSpecification {
        var option = OptionSpecification(name, .value("FILE"), help)
        option.takesFiles = true
        return option
    }

    /// The environment variable that sets this command-line option, such as `BORED_MAX_TOKENS`.
    /// Repeatable options use the plural: `BORED_PEERS`.
    public var environmentName: String {
        let isList = if case .list = kind { true } else { false }
        let word = variable ?? (isList ? "\(name)s" : name.rawValue)
        return "BORED_" + word.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
    }
}

/// Describes a command: its name, summary, operands and options.
public struct CommandSpecification: Hashable, Sendable {
    public var name: String
    public var summary: String
    /// The command's positional arguments as shown in its usage line, such as `TEXT` or `PATH`.
    /// Empty if there are none.
    public var operands: String
    public var operandCount: ClosedRange<Int>
    public var options: [OptionSpecification]
    /// Text shown below the options in a command's help, such as exit codes.
    public var notes: [String]

    public init(
        _ name: String, _ summary: String, operands: String = "",
        operandCount: ClosedRange<Int> = 0...0, options: [OptionSpecification] = [],
        notes: [String] = []
    ) {
        self.name = name
        self.summary = summary
        self.operands = operands
        self.operandCount = operandCount
        // `--peer` brings the other join options with it, and `--kernel` the GPU options.
        self.options = options.flatMap { $0 == .peers ? OptionSpecification.ways : [$0] }
            .flatMap { $0 == .kernel ? OptionSpecification.computing : [$0] }
        self.notes = notes
    }

    /// The same command under another name.
    func renamed(_ name: String, _ summary: String? = nil) -> CommandSpecification {
        var command = self
        (command.name, command.summary) = (name, summary ?? self.summary)
        return command
    }

    func option(_ name: OptionName) -> OptionSpecification? { options.first { $0.name == name } }
}

/// An invalid command line. The process exits with 64 (EX_USAGE in sysexits.h).
public struct UsageError: Error, Hashable, Sendable, CustomStringConvertible {
    public static let exitCode: Int32 = 64
    public let description: String

    public init(_ sentence: String) { description = sentence }
}

/// A parsed command line: option values by name, and operands.
public struct ParsedArguments: Hashable, Sendable {
    public private(set) var operands: [String] = []
    private(set) var values: [OptionName: [String]] = [:]
    /// Whether `--help` or `-h` was given, in which case nothing else is validated.
    public private(set) var wantsHelp = false

    /// Parses `--name value`, `--name=value`, flags and operands. `--` ends the options.
    public init(_ arguments: [String], of command: CommandSpecification) throws(UsageError) {
        if arguments.prefix(while: { $0 != "--" }).contains(where: { $0 == "--help" || $0 == "-h" })
        {
            wantsHelp = true
            return
        }
        var index = 0
        // The last option if it takes files, and where the words that follow such options went.
        var (open, followers) = (OptionName?.none, [(name: OptionName, index: Int)]())
        while index < arguments.count {
            let argument = arguments[index]
            index += 1
            if argument == "--" {
                operands += arguments[index...]
                break
            }
            // A single dash means standard input.
            guard argument.hasPrefix("-"), argument != "-", Double(argument) == nil else {
                if let open {
                    followers.append((open, values[open, default: []].count))
                    values[open, default: []].append(argument)
                } else {
                    operands.append(argument)
                }
                continue
            }
            let option = try readOption(argument, arguments, &index, of: command)
            open = option.takesFiles ? option.name : nil
        }
        // A required operand may come after the files.
        if operands.count < command.operandCount.lowerBound, let (name, index) = followers.last {
            operands.append(values[name, default: []].remove(at: index))
        }
        guard command.operandCount.contains(operands.count) else {
            throw wrongOperands(of: command)
        }
    }

    private mutating func readOption(
        _ argument: String, _ arguments: [String], _ index: inout Int,
        of command: CommandSpecification
    ) throws(UsageError) -> OptionSpecification {
        let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let typed = String(parts[0])
        guard typed.hasPrefix("--"),
            let option = OptionName(rawValue: String(typed.dropFirst(2))).flatMap(command.option)
        else {
            throw unknownOption(typed, of: command)
        }
        if option.kind == .flag {
            guard parts.count == 1 else { throw UsageError("\(typed) takes no value.") }
            values[option.name] = ["true"]
            return option
        }
        var value = parts.count == 2 ? String(parts[1]) : nil
        if value == nil, index < arguments.count {
            value = arguments[index]
            index += 1
        }
        guard let value else {
            throw UsageError("\(typed) needs a value: \(typed) \(option.form).")
        }
        if case .list = option.kind {
            values[option.name, default: []].append(value)
            return option
        }
        // A node can be in a curated swarm beside its own.
        let limit = option.name == .join && command.name == "node" ? 2 : 1
        guard values[option.name, default: []].count < limit || option.takesFiles else {
            throw UsageError("\(typed) was given more than once.")
        }
        values[option.name, default: []].append(value)
        return option
    }

    private func wrongOperands(of command: CommandSpecification) -> UsageError {
        if operands.count > command.operandCount.upperBound {
            let extra = operands[command.operandCount.upperBound]
            return UsageError(
                "Unexpected argument '\(extra)'. See bored \(command.name) --help.")
        }
        return UsageError(
            "bored \(command.name) needs \(command.operands). See bored \(command.name) --help.")
    }

    private func unknownOption(_ typed: String, of command: CommandSpecification) -> UsageError {
        let sentence = "bored \(command.name) has no option \(typed)."
        guard let meant = Self.option(meantBy: typed, of: command) else {
            return UsageError("\(sentence) See bored \(command.name) --help.")
        }
        return UsageError("\(sentence) Did you mean \(meant)?")
    }

    /// The option that stands for another program's, for a short form or for a misspelling.
    private static func option(meantBy typed: String, of command: CommandSpecification) -> String? {
        let foreign: [String: OptionName] = [
            "--port": .listen, "--bind": .listen, "--tail": .lines, "-n": .lines, "-m": .model,
            "--resume": .continue,
        ]
        if let option = foreign[typed].flatMap(command.option) {
            return "--\(option.name) \(option.form)".trimmingTrailingSpaces
        }
        let known = (command.commonOptions + command.options.map(\.name)).map { "--\($0)" }
        let isShort = typed.count > 1 && !typed.hasPrefix("--")
        return known.first { isShort && $0.hasPrefix("-" + typed) }
            ?? nearest(to: typed, among: known + ["--help"])
    }
}

extension OptionSpecification {
    /// The name that the help shows for a command-line option's value, such as `FILE`; empty for a
    /// flag.
    var form: String {
        switch kind {
        case .flag: ""
        case .value(let form), .list(let form): form
        }
    }
}
