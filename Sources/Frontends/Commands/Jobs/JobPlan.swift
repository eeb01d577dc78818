import Glibc
import Identity
import JSON
import Platform
import Primitives
import TaskRunning
import Tasks
import Workloads

/// The work that the arguments of `bored job run` describe.
struct JobPlan {
    /// The file name of a job's WebAssembly module.
    let name: String
    /// Whether each of a job's tasks reads the output of the one before it (`--steps`).
    let isSequence: Bool
    let indexes: JobIndexes
    /// What all tasks of a job share: the module, the arguments, the first input and the limits.
    let base: WebAssemblyTask

    /// What a job's tasks are called in messages.
    var noun: String { isSequence ? "step" : "task" }

    /// Reads a job's options, module and input. Throws if they can't make a valid task.
    init(_ settings: Settings) throws {
        switch (settings.string("each"), try settings.integer("steps", in: 1...Limits.jobTaskCount))
        {
        case (let text?, nil): (indexes, isSequence) = (try JobIndexes(parsing: text), false)
        case (nil, let count?): (indexes, isSequence) = (JobIndexes([1...count]), true)
        default:
            throw UsageError("bored job run needs either --each, such as --each 0-255, or --steps.")
        }
        let (path, limits) = (settings.operands[0], try Self.limits(settings))
        name = Files.name(of: path)
        let module = try Self.read(path)
        let input = try settings.string("input").map(Self.read)
        base = WebAssemblyTask(
            module: module, arguments: Array(settings.operands.dropFirst()), input: input,
            limits: limits)
        do throws(JobError) {
            _ = try base.bundle(index: isSequence ? nil : indexes.ranges.last?.upperBound ?? 0)
        } catch {
            throw CommandError(error, of: self, peers: nil)
        }
    }

    /// What determines a job's results, as the fields of the record in its output directory. The
    /// indexes and limits are left out, so that a later run can extend or raise them.
    var identity: [(field: String, value: String)] {
        var arguments = JSONLine()
        arguments.add("arguments", base.arguments)
        return [
            ("mode", isSequence ? "steps" : "each"),
            ("module", base.module.reference.digest.description),
            ("arguments", Blob(Array(arguments.text.utf8)).reference.digest.description),
            ("input", (base.input ?? Blob([])).reference.digest.description),
        ]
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

    /// Reads a job's module or input from a file, or from standard input if the path is `-`.
    static func read(_ path: String) throws(CommandError) -> Blob {
        let limit = Limits.blobByteCount
        let tooLarge = CommandError(
            "\(path == "-" ? "Standard input" : path) is larger than \(size(UInt64(limit))), the "
                + "limit for a job's module and input.")
        if path == "-" {
            guard let bytes = Console.readBytes(limit: limit) else { throw tooLarge }
            return Blob(bytes)
        }
        guard Files.byteCount(path) ?? 0 <= limit else { throw tooLarge }
        let bytes: [UInt8]?
        do throws(SystemError) { bytes = try Files.read(path, limit: limit) } catch {
            throw error.code == EFBIG
                ? tooLarge : CommandError("Cannot read \(path): \(error.reason).")
        }
        guard let bytes else { throw CommandError("\(path) does not exist.") }
        return Blob(bytes)
    }
}
