import Glibc
import Platform
import Primitives
import TaskRunning
import Tasks
import Workloads

extension JobPlan {
    /// Reads the options, the module and the inputs of `bored job run`.
    init(_ settings: Settings, output: String) throws {
        // A job that an older release began goes on as it would have.
        let isOlder = JobDirectory.isOfOlderRelease(output)
        var words = Words()
        let operands = settings.operands.dropFirst()
        words.arguments = Array(
            operands.prefix { isOlder || !JobParameters.separators.contains($0) })
        words.input = settings.string("input")
        (words.files, words.variables) = (settings.list("file"), try Self.variables(settings))
        let mode = try Self.mode(settings, values: operands.dropFirst(words.arguments.count))
        let (path, limits) = (settings.operands[0], try Self.limits(settings))
        // `--each` and `--steps` leave a pipe to the shell loop that may be reading it.
        if case .values = mode, words.input == nil, path != "-", Self.isPipeFilled {
            throw UsageError(
                "Standard input is a pipe, which no task would get. Add --input - for that, "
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
    }

    /// What a job's tasks are called in messages.
    var noun: String { isSequence ? "step" : "task" }

    private static func mode(_ settings: Settings, values: ArraySlice<String>) throws -> Mode {
        let stepCount = try settings.integer("steps", in: 1...Limits.jobTaskCount)
        switch (settings.string("each"), stepCount, values.isEmpty) {
        case (let text?, nil, true): return .each(try JobIndexes(parsing: text))
        case (nil, let count?, true): return .steps(count)
        case (nil, nil, _): return .values(try JobParameters(values))
        default:
            throw UsageError("bored job run takes only one of --each, --steps and lists after :::.")
        }
    }

    private static func variables(_ settings: Settings) throws(UsageError) -> [String] {
        try settings.list("env").map { word throws(UsageError) in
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

    /// Whether another program is writing to standard input.
    private static var isPipeFilled: Bool {
        var (status, input) = (stat(), pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0))
        return unsafe fstat(STDIN_FILENO, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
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
        func byteCount(_ name: String, upTo maximum: Int) throws(UsageError) -> Int? {
            guard let count = try settings.byteCount(name) else { return nil }
            guard (1...maximum).contains(count) else {
                throw UsageError("--\(name) takes a size from 1 B to \(size(UInt64(maximum))).")
            }
            return count
        }
        let maximum = WebAssemblyLimits.maximum
        var limits = WebAssemblyLimits.standard
        if let text = settings.string("max-fuel") {
            guard let fuel = Double(text), (1...Double(maximum.fuel)).contains(fuel) else {
                throw UsageError(
                    "--max-fuel takes a number from 1 to \(maximum.fuel / 1_000_000_000)e9, not "
                        + "'\(text)'.")
            }
            limits.fuel = UInt64(fuel)
        }
        limits.memoryByteCount =
            try byteCount("max-memory", upTo: maximum.memoryByteCount) ?? limits.memoryByteCount
        limits.outputByteCount =
            try byteCount("max-output", upTo: maximum.outputByteCount) ?? limits.outputByteCount
        return limits
    }
}
