import Primitives
public import Tasks

/// The limits of one WebAssembly task. They are part of its description, so a program hits them at
/// the same point on every computer.
public struct WebAssemblyLimits: Hashable, Sendable {
    /// About the number of instructions that a program may execute. A core does 5 billion a second.
    public var fuel: UInt64
    /// The size to which a program's linear memory may grow.
    public var memoryByteCount: Int
    /// The size of a program's standard output.
    public var outputByteCount: Int

    public init(fuel: UInt64, memoryByteCount: Int, outputByteCount: Int) {
        self.fuel = fuel
        self.memoryByteCount = memoryByteCount
        self.outputByteCount = outputByteCount
    }

    public static let standard = WebAssemblyLimits(
        fuel: 500_000_000_000, memoryByteCount: 256 << 20, outputByteCount: Limits.blobByteCount)
    /// The highest limits that any worker accepts for a WebAssembly task.
    public static let maximum = WebAssemblyLimits(
        fuel: 5_000_000_000_000, memoryByteCount: 2 << 30, outputByteCount: Limits.blobByteCount)
}

/// Why a WebAssembly program cannot be made into a task, as a lowercase clause.
public struct WebAssemblyError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }
}

/// One run of a WebAssembly program: its module, arguments, standard input and limits.
public struct WebAssemblyTask: Sendable {
    public var module: Blob
    /// A program's arguments without its name, which is always `job`.
    public var arguments: [String]
    /// A program's standard input.
    public var input: Blob?
    public var limits: WebAssemblyLimits

    /// The size of a program's arguments, counting a terminator for each.
    private static let argumentByteCount = 64 * 1_024

    public init(
        module: Blob, arguments: [String] = [], input: Blob? = nil,
        limits: WebAssemblyLimits = .standard
    ) {
        self.module = module
        self.arguments = arguments
        self.input = input
        self.limits = limits
    }

    /// Decodes a peer's WebAssembly task. Nil if it is malformed, asks for more than the maximum
    /// limits, or brings another module than its program's digest names.
    public init?(_ bundle: TaskBundle) {
        var reader = ByteReader(bundle.description.parameters)
        guard (1...2).contains(bundle.inputs.count), let fuel = try? reader.readVarint(),
            let memory = try? reader.readCount(limit: .max),
            let output = try? reader.readCount(limit: .max),
            let count = try? reader.readCount(limit: Self.argumentByteCount)
        else { return nil }
        self.init(
            module: bundle.inputs[0], input: bundle.inputs.dropFirst().first,
            limits: WebAssemblyLimits(fuel: fuel, memoryByteCount: memory, outputByteCount: output))
        for _ in 0..<count {
            guard let bytes = try? reader.readBlob(limit: Self.argumentByteCount),
                let argument = String(validating: bytes, as: UTF8.self)
            else { return nil }
            arguments.append(argument)
        }
        guard reader.isAtEnd, limitProblem == nil, program == bundle.description.program
        else { return nil }
    }

    public var program: TaskProgram {
        TaskProgram(kind: WebAssemblyWorkload.kind, digest: module.reference.digest)
    }

    /// Encodes a run of a WebAssembly program as a task that any worker can run.
    public func bundle() throws(WebAssemblyError) -> TaskBundle {
        if let problem = formatProblem ?? limitProblem { throw WebAssemblyError(problem) }
        var writer = ByteWriter()
        writer.writeVarint(limits.fuel)
        writer.writeVarint(limits.memoryByteCount)
        writer.writeVarint(limits.outputByteCount)
        writer.writeVarint(arguments.count)
        for argument in arguments { writer.writeString(argument) }
        return TaskBundle(
            program: program, parameters: writer.bytes,
            inputs: [module, input].compactMap { $0 })
    }

    /// Why a file is evidently not a WebAssembly module, judged by its first bytes, or nil.
    private var formatProblem: String? {
        let (bytes, magic) = (module.bytes, Array("\0asm".utf8))
        if bytes.starts(with: magic + [1, 0, 0, 0]) { return nil }
        let what =
            if bytes.isEmpty {
                "is empty"
            } else if bytes.starts(with: magic) {
                "is a WebAssembly component (WASI preview 2), not a module"
            } else if bytes.starts(with: "\u{7F}ELF".utf8) {
                "is a native executable, not a WebAssembly module"
            } else {
                "is not a WebAssembly module"
            }
        return "the program \(what): compile it for wasm32-wasi (in Rust, wasm32-wasip1)"
    }

    /// Which of a WebAssembly task's sizes or limits is out of range, or nil if none is.
    private var limitProblem: String? {
        let most = WebAssemblyLimits.maximum
        let blobSize = "\(Limits.blobByteCount >> 20) MiB"
        return if module.bytes.count > Limits.blobByteCount {
            "the program is larger than \(blobSize)"
        } else if input?.bytes.count ?? 0 > Limits.blobByteCount {
            "the input is larger than \(blobSize): split it"
        } else if !(1...most.fuel).contains(limits.fuel) {
            "the fuel of a task must be from 1 to \(most.fuel): split longer work into steps"
        } else if !(0...most.memoryByteCount).contains(limits.memoryByteCount) {
            "the memory of a task must be at most \(most.memoryByteCount >> 30) GiB"
        } else if !(0...most.outputByteCount).contains(limits.outputByteCount) {
            "the output of a task must be at most \(blobSize)"
        } else if arguments.reduce(0, { $0 + $1.utf8.count + 1 }) > Self.argumentByteCount {
            "the arguments are longer than 64 KiB: pass the data as input"
        } else if arguments.contains(where: { $0.utf8.contains(0) }) {
            "an argument contains a NUL character"
        } else {
            nil
        }
    }
}
