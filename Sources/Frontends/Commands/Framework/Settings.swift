import JSON
public import Primitives
import Runtime

/// The settings of one command: defaults < configuration file < environment < command line.
///
/// The file (`--config PATH` or `BORED_CONFIG`) is a JSON object of option names; a list option
/// takes an array there, and in the environment words with commas between.
public struct Settings: Sendable {
    public let command: CommandSpecification
    public let operands: [String]
    public let wantsHelp: Bool
    private let values: [String: [String]]
    /// Options that somebody set, by any way.
    private let setNames: Set<String>
    /// Those of them on the command line.
    let typedNames: Set<String>

    /// Layers the sources. `readFile` gives a file's bytes, or nil where there is none.
    public init(
        _ command: CommandSpecification, arguments: [String],
        environment: (String) -> String?, readFile: (String) -> [UInt8]?
    ) throws(UsageError) {
        let parsed = try ParsedArguments(arguments, of: command)
        self.command = command
        operands = parsed.operands
        wantsHelp = parsed.wantsHelp
        var values: [String: [String]] = [:]
        let path = parsed.values["config"]?.first ?? environment("BORED_CONFIG")
        if let path, !path.isEmpty, !wantsHelp {
            guard let bytes = readFile(path) else {
                throw UsageError("The configuration file \(path) can't be read.")
            }
            try Self.read(bytes, path: path, of: command, into: &values)
        }
        for option in command.options {
            guard let text = environment(option.environmentName), !text.isEmpty else { continue }
            values[option.name] = try Self.value(text, of: option)
        }
        for option in command.options {
            if let given = parsed.values[option.name] { values[option.name] = given }
        }
        setNames = Set(values.keys)
        typedNames = Set(parsed.values.keys)
        if !wantsHelp {
            try Joining.fill(&values, of: command, environment: environment, readFile: readFile)
        }
        for option in command.options where values[option.name] == nil {
            if let standard = option.standard { values[option.name] = [standard] }
        }
        self.values = values
    }

    // MARK: reading them

    /// Whether somebody set the option: otherwise it has its standard value, if there is one.
    public func isSet(_ name: String) -> Bool { setNames.contains(name) }
    public func flag(_ name: String) -> Bool { values[name]?.last == "true" }
    public func string(_ name: String) -> String? { values[name]?.last }
    public func list(_ name: String) -> [String] { values[name] ?? [] }

    /// An integer in `range`, or nil if the option is not set.
    public func integer(_ name: String, in range: ClosedRange<Int>) throws(UsageError) -> Int? {
        guard let text = string(name) else { return nil }
        guard let value = Int(text), range.contains(value) else {
            throw wrong(name, text, "an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// A number in `range`, or nil if the option is not set.
    public func number(_ name: String, in range: ClosedRange<Double>) throws(UsageError) -> Double?
    {
        guard let text = string(name) else { return nil }
        guard let value = Double(text), range.contains(value) else {
            throw wrong(name, text, "a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// A number that `lower` itself is too low for.
    public func number(_ name: String, above lower: Double, upTo upper: Double)
        throws(UsageError) -> Double?
    {
        guard let value = try number(name, in: lower...upper) else { return nil }
        guard value > lower else {
            throw wrong(name, string(name) ?? "", "a number above \(lower), up to \(upper)")
        }
        return value
    }

    /// A seed: any number of 64 bits.
    public func seed(_ name: String) throws(UsageError) -> UInt64? {
        guard let text = string(name) else { return nil }
        guard let value = UInt64(text) else { throw wrong(name, text, "an integer of 64 bits") }
        return value
    }

    /// Bytes: `512`, `300M`, `2G`, `1.5GiB`; units are powers of 1024.
    public func byteCount(_ name: String) throws(UsageError) -> Int? {
        guard let text = string(name) else { return nil }
        guard let count = Self.byteCount(of: text) else {
            throw wrong(name, text, "a size such as 512M or 2G")
        }
        return count
    }

    /// What a size says, in `usualUnit` where it names none; nil for what is no size.
    static func byteCount(of text: String, usualUnit: String = "") -> Int? {
        let digits = text.prefix { $0.isNumber || $0 == "." }
        let units = ["", "k", "m", "g", "t"]
        let unit = text.dropFirst(digits.count).lowercased().replacing("ib", with: "").replacing(
            "b", with: "")
        guard let amount = Double(digits),
            let power = units.firstIndex(of: unit.isEmpty ? usualUnit : unit),
            amount * Double(1 << (10 * power)) < 1e18
        else { return nil }
        return Int(amount * Double(1 << (10 * power)))
    }

    /// An address to bind: `ADDR:PORT`, where only a port stands for every address.
    public func address(_ name: String) throws(UsageError) -> PeerAddress? {
        guard let text = string(name) else { return nil }
        guard let address = PeerAddress(text) else {
            throw wrong(name, text, "an address such as 0.0.0.0:7777")
        }
        return address
    }

    private func wrong(_ name: String, _ text: String, _ expected: String) -> UsageError {
        UsageError("--\(name) takes \(expected), not '\(text)'.")
    }

    // MARK: sources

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
            throw UsageError("\(name) is 1 or 0, not '\(text)'.")
        }
        return [isSet ? "true" : "false"]
    }

    private static func read(
        _ bytes: [UInt8], path: String, of command: CommandSpecification,
        into values: inout [String: [String]]
    ) throws(UsageError) {
        let document: JSONValue
        do throws(CommandError) {
            document = try TextFile.json(bytes, of: "The configuration file \(path)")
        } catch {
            throw UsageError(error.description)
        }
        guard let object = document.object else {
            throw UsageError("The configuration file \(path) is not a JSON object.")
        }
        for (name, value) in zip(object.keys, object.values) {
            // One file may serve several commands.
            guard let option = command.option(name) else {
                if Program.specifications.contains(where: { $0.option(name) != nil }) { continue }
                throw UsageError("In \(path), '\(name)' is an option of no command.")
            }
            let texts = value.array?.map(text) ?? [text(value)]
            let isList = if case .list = option.kind { true } else { false }
            guard !texts.contains(nil), isList || value.array == nil else {
                throw UsageError("In \(path), '\(name)' is \(value.kind): that is no value of it.")
            }
            values[name] = texts.compactMap { $0 }
            if case .flag = option.kind, let text = texts.first ?? nil {
                values[name] = try Self.flag(text, of: "In \(path), '\(name)'")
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

/// What an option takes behind its name.
public enum OptionKind: Hashable, Sendable {
    /// Nothing: it is there or not.
    case flag
    /// One value, called like this in the help: `ADDR:PORT`.
    case value(String)
    /// One value each time it is given.
    case list(String)
}

/// One option of a command.
public struct OptionSpecification: Hashable, Sendable {
    /// Without the dashes: `max-tokens`.
    public var name: String
    public var kind: OptionKind
    public var help: String
    /// The default value, shown in the help.
    public var standard: String?
    /// The plural of a list's name, if it is not the name with an s.
    public var plural: String?

    public init(
        _ name: String, _ kind: OptionKind, _ help: String, standard: String? = nil,
        plural: String? = nil
    ) {
        self.plural = plural
        self.name = name
        self.kind = kind
        self.help = help
        self.standard = standard
    }

    /// `max-tokens` is `BORED_MAX_TOKENS` in the environment; a list has its plural: `BORED_PEERS`.
    public var environmentName: String {
        let isList = if case .list = kind { true } else { false }
        let word = isList ? plural ?? name + "s" : name
        return "BORED_" + word.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
    }
}

/// A command's name, purpose, operands and options.
public struct CommandSpecification: Hashable, Sendable {
    public var name: String
    public var summary: String
    /// The operands after the name: `TEXT`, `PATH`; empty if there are none.
    public var operands: String
    public var operandCount: ClosedRange<Int>
    public var options: [OptionSpecification]
    /// Lines below the options in the help: examples, exit codes.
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
        // Whoever can join through a peer can do so in every way.
        self.options = options.flatMap { $0 == .peers ? OptionSpecification.ways : [$0] }
            .flatMap { $0 == .kernel ? OptionSpecification.computing : [$0] }
        self.notes = notes
    }

    func option(_ name: String) -> OptionSpecification? { options.first { $0.name == name } }
}

/// A mistake in the command line, in one sentence; the exit code is 64 (EX_USAGE of sysexits.h).
public struct UsageError: Error, Hashable, Sendable, CustomStringConvertible {
    public static let exitCode: Int32 = 64
    public let description: String

    public init(_ sentence: String) { description = sentence }
}

/// The arguments of one command, read: options by name, and operands.
public struct ParsedArguments: Hashable, Sendable {
    public private(set) var operands: [String] = []
    private(set) var values: [String: [String]] = [:]
    /// `--help` or `-h` was among them; nothing else was checked then.
    public private(set) var wantsHelp = false

    /// Reads `--name value`, `--name=value`, flags, and operands; `--` ends the options.
    public init(_ arguments: [String], of command: CommandSpecification) throws(UsageError) {
        if arguments.prefix(while: { $0 != "--" }).contains(where: { $0 == "--help" || $0 == "-h" })
        {
            wantsHelp = true
            return
        }
        var index = 0
        while index < arguments.count {
            let argument = arguments[index]
            index += 1
            if argument == "--" {
                operands += arguments[index...]
                break
            }
            // A single dash stands for the standard input.
            guard argument.hasPrefix("-"), argument != "-", Double(argument) == nil else {
                operands.append(argument)
                continue
            }
            try readOption(argument, arguments, &index, of: command)
        }
        guard command.operandCount.contains(operands.count) else {
            throw wrongOperands(of: command)
        }
    }

    private mutating func readOption(
        _ argument: String, _ arguments: [String], _ index: inout Int,
        of command: CommandSpecification
    ) throws(UsageError) {
        let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let typed = String(parts[0])
        guard typed.hasPrefix("--"), let option = command.option(String(typed.dropFirst(2))) else {
            throw unknownOption(typed, of: command)
        }
        if option.kind == .flag {
            guard parts.count == 1 else { throw UsageError("\(typed) takes no value.") }
            values[option.name] = ["true"]
            return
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
            return
        }
        guard values[option.name] == nil else { throw UsageError("\(typed) is given twice.") }
        values[option.name] = [value]
    }

    private func wrongOperands(of command: CommandSpecification) -> UsageError {
        if operands.count > command.operandCount.upperBound {
            let extra = operands[command.operandCount.upperBound]
            return UsageError(
                "bored \(command.name) does not know what to do with '\(extra)': "
                    + "see bored \(command.name) --help.")
        }
        return UsageError(
            "bored \(command.name) needs \(command.operands): see bored \(command.name) --help.")
    }

    private func unknownOption(_ typed: String, of command: CommandSpecification) -> UsageError {
        let known = command.options.map { "--" + $0.name } + ["--help"]
        var sentence = "bored \(command.name) has no option \(typed)"
        if let near = nearest(to: typed, among: known) { sentence += ": did you mean \(near)?" }
        return UsageError(sentence.hasSuffix("?") ? sentence : sentence + ".")
    }
}

extension OptionSpecification {
    /// The name of its value in the help.
    var form: String {
        switch kind {
        case .flag: ""
        case .value(let form), .list(let form): form
        }
    }
}

/// The nearest word of `known`; nil if more than a third of it would have to change.
public func nearest(to typed: String, among known: [String]) -> String? {
    let best = known.map { ($0, editDistance(typed, $0)) }.min { $0.1 < $1.1 }
    guard let (word, distance) = best, distance <= max(1, word.count / 3) else { return nil }
    return word
}

/// Levenshtein's distance between two words.
private func editDistance(_ left: String, _ right: String) -> Int {
    let right = Array(right)
    var row = Array(0...right.count)
    for (index, character) in left.enumerated() {
        var diagonal = row[0]
        row[0] = index + 1
        for column in right.indices {
            let replaced = diagonal + (character == right[column] ? 0 : 1)
            diagonal = row[column + 1]
            row[column + 1] = min(replaced, row[column] + 1, row[column + 1] + 1)
        }
    }
    return row[right.count]
}
