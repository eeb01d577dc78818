import Primitives
public import Tasks

/// The limits of one WebAssembly task. They are part of its description, so a program hits them at
/// the same point on every computer.
public struct WebAssemblyLimits: Hashable, Sendable {
    /// About the number of instructions that a program may execute. A core does 5 billion a second.
    public var fuel: UInt64
    /// The size to which a program's linear memory may grow.
    public var memoryByteCount: Int
    /// The size of a program's standard output and of the files that it leaves.
    public var outputByteCount: Int

    public init(fuel: UInt64, memoryByteCount: Int, outputByteCount: Int) {
        self.fuel = fuel
        self.memoryByteCount = memoryByteCount
        self.outputByteCount = outputByteCount
    }

    /// Limits under which the sandbox gives up, with `denialReason`, on a program that exits with 0
    /// after it was denied memory. Their mark is a memory limit of whole pages and one byte, which
    /// a program can't notice and an older sandbox ignores.
    public var strict: WebAssemblyLimits {
        var limits = self
        let pageCount = min(memoryByteCount, Self.maximum.memoryByteCount - 1) / 65_536
        limits.memoryByteCount = pageCount * 65_536 + 1
        return limits
    }

    public static let denialReason = "the program was denied memory"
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

/// The rules under which a module runs, which docs/specs has. Each is a kind of task.
public enum WebAssemblyProfile: Int, CaseIterable, Sendable {
    /// No files and no environment, and clocks that stand still. Older clients send such tasks, and
    /// the jobs that they began resume with them.
    case wasm1 = 1
    case wasm2

    public var kind: TaskKind { TaskKind(self == .wasm1 ? 3 : 6) }
}

/// One run of a WebAssembly program: its module, arguments, inputs and limits.
public struct WebAssemblyTask: Sendable {
    public let profile: WebAssemblyProfile
    public var module: Blob
    /// A program's arguments without its name, which is always `job`.
    public var arguments: [String]
    /// A program's standard input.
    public var input: Blob?
    public var limits: WebAssemblyLimits

    // These apply from wasm-2 on.

    /// The task's number in its job, which gives it random numbers and a clock of its own.
    public var index: UInt64 = 0
    /// A program's environment, each variable as `NAME=VALUE`.
    public var variables: [String] = []
    /// Encoded `FileArchive`s: one that all tasks of a job have, and one for this task alone.
    public var sharedFiles: Blob?
    public var ownFiles: Blob?
    /// Whether the task's own files are part of its result even if it leaves them unchanged.
    public var keepsOwnFiles = false

    public init(
        module: Blob, arguments: [String] = [], input: Blob? = nil,
        limits: WebAssemblyLimits = .standard, profile: WebAssemblyProfile = .wasm2
    ) {
        self.profile = profile
        self.module = module
        self.arguments = arguments
        self.input = input
        self.limits = limits
    }

    /// Decodes a peer's WebAssembly task. Nil if it is malformed, asks for more than the maximum
    /// limits, or brings another module than its program's digest names.
    public init?(_ bundle: TaskBundle) {
        let kind = bundle.description.program.kind
        guard let profile = WebAssemblyProfile.allCases.first(where: { $0.kind == kind }),
            let module = bundle.inputs.first
        else { return nil }
        self.init(module: module, profile: profile)
        guard (try? read(bundle)) != nil, limitProblem == nil, program == bundle.description.program
        else { return nil }
    }

    private mutating func read(_ bundle: TaskBundle) throws(WireError) {
        var reader = ByteReader(bundle.description.parameters)
        func strings() throws(WireError) -> [String] {
            let limit = Limits.jobArgumentByteCount
            return try (0..<reader.readCount(limit: limit)).map { _ throws(WireError) in
                guard
                    let text = String(validating: try reader.readBlob(limit: limit), as: UTF8.self)
                else { throw .invalid }
                return text
            }
        }
        limits.fuel = try reader.readVarint()
        limits.memoryByteCount = try reader.readCount(limit: .max)
        limits.outputByteCount = try reader.readCount(limit: .max)
        arguments = try strings()
        var blobs = bundle.inputs.dropFirst()
        var flags: UInt8 = blobs.isEmpty ? 0 : 1
        if profile != .wasm1 {
            variables = try strings()
            (index, flags) = (try reader.readUInt64(), try reader.readUInt8())
        }
        try reader.finish()
        guard flags < 16, (flags & 7).nonzeroBitCount == blobs.count else { throw .invalid }
        if flags & 1 != 0 { input = blobs.popFirst() }
        if flags & 2 != 0 { sharedFiles = blobs.popFirst() }
        if flags & 4 != 0 { ownFiles = blobs.popFirst() }
        keepsOwnFiles = flags & 8 != 0
    }

    public var program: TaskProgram {
        TaskProgram(kind: profile.kind, digest: module.reference.digest)
    }

    /// Encodes a run of a WebAssembly program as a task that any worker can run.
    public func bundle() throws(WebAssemblyError) -> TaskBundle {
        if let problem = formatProblem ?? limitProblem { throw WebAssemblyError(problem) }
        return encoded
    }

    var encoded: TaskBundle {
        var writer = ByteWriter()
        writer.writeVarint(limits.fuel)
        writer.writeVarint(limits.memoryByteCount)
        writer.writeVarint(limits.outputByteCount)
        for strings in profile == .wasm1 ? [arguments] : [arguments, variables] {
            writer.writeVarint(strings.count)
            for text in strings { writer.writeString(text) }
        }
        let blobs = profile == .wasm1 ? [input] : [input, sharedFiles, ownFiles]
        if profile != .wasm1 {
            writer.write(index)
            let flags = blobs.map { $0 != nil } + [keepsOwnFiles]
            writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        }
        return TaskBundle(
            program: program, parameters: writer.bytes, inputs: [module] + blobs.compactMap { $0 },
            workLimit: limits.fuel * WebAssemblyResult.workPerFuel)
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
        func isTooLong(_ strings: [String]) -> Bool {
            strings.reduce(0) { $0 + $1.utf8.count + 1 } > Limits.jobArgumentByteCount
        }
        return if module.bytes.count > Limits.blobByteCount {
            "the program is larger than \(blobSize)"
        } else if input?.bytes.count ?? 0 > Limits.blobByteCount {
            "the input is larger than \(blobSize): split it"
        } else if [sharedFiles, ownFiles].contains(where: {
            $0?.bytes.count ?? 0 > Limits.blobByteCount
        }) {
            "the files are larger than \(blobSize): split them"
        } else if !(1...most.fuel).contains(limits.fuel) {
            "the fuel of a task must be from 1 to \(most.fuel): split longer work into steps"
        } else if !(0...most.memoryByteCount).contains(limits.memoryByteCount) {
            "the memory of a task must be at most \(most.memoryByteCount >> 30) GiB"
        } else if !(0...most.outputByteCount).contains(limits.outputByteCount) {
            "the output of a task must be at most \(blobSize)"
        } else if isTooLong(arguments) || isTooLong(variables) {
            "the arguments or the variables are longer than 64 KiB: pass the data as input"
        } else if (arguments + variables).contains(where: { $0.utf8.contains(0) }) {
            "an argument or a variable contains a NUL character"
        } else {
            nil
        }
    }
}
