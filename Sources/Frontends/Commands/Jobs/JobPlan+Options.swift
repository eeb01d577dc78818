import Glibc
import Platform
import Primitives
import Tables
import TaskRunning
import Tasks
import TextInput
import Workloads

extension JobPlan {
    /// Reads the options, the module and the inputs of `bored job run`.
    init(_ settings: Settings, output: String) throws {
        // A job that an older release began goes on as it would have.
        let isOlder = JobRecord(in: output).isOfFirstProfile
        var words = Words()
        let operands = settings.operands.dropFirst()
        words.arguments = Array(
            operands.prefix { isOlder || !JobParameters.separators.contains($0) })
        (words.input, words.literals) = (settings.string(.input), settings.list(.literal))
        (words.files, words.variables) = (settings.list(.file), try Self.variables(settings))
        let mode = try Self.mode(settings, values: operands.dropFirst(words.arguments.count))
        let (path, limits) = (settings.operands[0], try Self.limits(settings))
        let readsValues = operands.drop { !$0.hasPrefix("::::") }.contains {
            ["-", "/dev/stdin"].contains($0)
        }
        if !isOlder { try Self.checkPadding(of: settings.string(.each) ?? "", in: words) }
        // `--each` and `--steps` leave a pipe to the shell loop that may be reading it.
        if case .values = mode, words.input == nil, path != "-", !readsValues, Self.hasStandardInput
        {
            throw UsageError(
                "Standard input has data, which no task would get. Add --input - for that, "
                    + ":::: - for a task for each line, or < /dev/null to ignore it.")
        }
        let base = WebAssemblyTask(
            module: path == "-" ? try Self.readPipe() : Blob(try JobFiles.read(path)),
            limits: limits,
            profile: isOlder ? .wasm1 : .wasm2)
        do { try self.init(base, mode, words, output: output, pipe: Self.readPipe) } catch let error
            as JobError
        {
            throw CommandError(error, module: Files.name(of: path), peers: nil)
        }
        allowsDeniedMemory = settings.flag(.allowDeniedMemory)
    }

    /// Shows what is left out, the first task as a line of shell, and what may be wrong.
    func preview(_ settings: Settings) throws {
        if case .values(let parameters) = mode { parameters.omissions.report() }
        let index = indexes.ranges[0].lowerBound
        let (first, own) = (try task(index, from: base), ownPaths(of: index))
        // A variable from the user's environment may be a secret.
        let variables = zip(settings.list(.env), first.variables).map {
            $0.contains("=") ? shellQuoted($1) : "\($0)=$\($0)"
        }
        var words =
            variables
            + ([Files.name(of: settings.operands[0])] + first.arguments).map(shellQuoted)
        if let input = own.input ?? settings.string(.input) {
            words += ["<", shellQuoted(input)]
        }
        let files = own.files.isEmpty ? nil : "with " + own.files.joined(separator: ", ")
        Console.note(
            ItemPreview(noun, at: nil, remark: files, text: words.joined(separator: " "))
                .description)
        for warning in warnings { Console.note("Warning: \(warning)") }
    }

    /// What a job's tasks are called in messages.
    var noun: String { isSequence ? "step" : "task" }

    private static func mode(_ settings: Settings, values: ArraySlice<String>) throws -> Mode {
        let options = JobRunCommand.specification.options.map { "--\($0.name)" }
        if let word = values.first(where: { options.contains(String($0.prefix { $0 != "=" })) }) {
            throw UsageError(
                "\(word) would be a task's value, because it follows --. Put it before that, or "
                    + "list such values in a file after ::::.")
        }
        let stepCount = try settings.integer(.steps, in: 1...Limits.jobTaskCount)
        switch (settings.string(.each), stepCount, values.isEmpty) {
        case (let text?, nil, true): return .each(try JobIndexes(parsing: text))
        case (nil, let count?, true): return .steps(count)
        case (nil, nil, _):
            return .values(try JobParameters(values, literals: settings.list(.literal)))
        default:
            throw UsageError("bored job run takes only one of --each, --steps and lists after :::.")
        }
    }

    /// Throws if `--each` has leading zeros, which a name made with `{}` would lack.
    private static func checkPadding(of list: String, in words: Words) throws(UsageError) {
        let all = words.arguments + words.files + words.variables + [words.input ?? ""]
        guard all.contains(where: { $0.contains("{}") }),
            list.split(whereSeparator: ",- ".contains).contains(where: {
                $0.count > 1 && $0.first == "0"
            })
        else { return }
        throw UsageError("--each drops leading zeros. To keep them, use ::: $(seq -w 008 011).")
    }

    private static func variables(_ settings: Settings) throws(UsageError) -> [String] {
        try settings.list(.env).map { word throws(UsageError) in
            guard !word.hasPrefix("="),
                let variable = word.contains("=")
                    ? word : environmentValue(word).map({ word + "=" + $0 })
            else {
                throw UsageError(
                    "--env takes NAME=VALUE, or the name of a variable that is set, not '\(word)'.")
            }
            return variable
        }
    }

    /// Whether standard input is a file with bytes left, or a pipe that a program is writing to.
    private static var hasStandardInput: Bool {
        var (status, input) = (stat(), pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0))
        guard unsafe fstat(STDIN_FILENO, &status) == 0 else { return false }
        if status.st_mode & S_IFMT == S_IFREG {
            return lseek(STDIN_FILENO, 0, SEEK_CUR) < status.st_size
        }
        return unsafe status.st_mode & S_IFMT == S_IFIFO
            && poll(&input, 1, 200) == 1 && input.revents & Int16(POLLIN) != 0
    }

    private static func readPipe() throws -> Blob {
        guard let bytes = Console.readBytes(limit: Limits.blobByteCount) else {
            throw CommandError(
                "Standard input is larger than \(sizeText(Limits.blobByteCount)), the limit for a "
                    + "job's module and input.")
        }
        return Blob(bytes)
    }

    private static func limits(_ settings: Settings) throws(UsageError) -> WebAssemblyLimits {
        func byteCount(_ name: OptionName, upTo maximum: Int) throws(UsageError) -> Int? {
            guard let count = try settings.byteCount(name) else { return nil }
            guard (1...maximum).contains(count) else {
                throw UsageError("--\(name) takes a size from 1 B to \(size(UInt64(maximum))).")
            }
            return count
        }
        let maximum = WebAssemblyLimits.maximum
        var limits = WebAssemblyLimits.standard
        if let text = settings.string(.maxFuel) {
            guard let fuel = Double(text), (1...Double(maximum.fuel)).contains(fuel) else {
                throw UsageError(
                    "--max-fuel takes a number from 1 to \(maximum.fuel / 1_000_000_000)e9, not "
                        + "'\(text)'.")
            }
            limits.fuel = UInt64(fuel)
        }
        limits.memoryByteCount =
            try byteCount(.maxMemory, upTo: maximum.memoryByteCount) ?? limits.memoryByteCount
        limits.outputByteCount =
            try byteCount(.maxOutput, upTo: maximum.outputByteCount) ?? limits.outputByteCount
        return limits
    }
}
