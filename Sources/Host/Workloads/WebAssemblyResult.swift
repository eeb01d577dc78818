import Primitives
public import Tasks

/// A WebAssembly task's result, decoded: how the program ended, and what it wrote.
public struct WebAssemblyResult: Sendable {
    /// How a WebAssembly program ended. Every worker arrives at the same ending.
    public enum Ending: Hashable, Sendable {
        case exited(code: Int)
        case trapped(Trap)
        case outOfFuel, outputTooLong, standardErrorTooLong, fileSystemFull, uncaughtException
        case invalidModule, unknownImport, noEntryPoint
        /// A module's initial memory or tables exceed the task's limits.
        case moduleTooLarge
        /// A task's description is malformed, or its result is.
        case invalidTask
    }

    /// A fatal error in a WebAssembly program, numbered as in the profiles.
    public enum Trap: UInt8, Sendable {
        case unreachable = 1
        case memoryOutOfBounds, tableOutOfBounds, nullCall, wrongSignature
        case integerOverflow, divisionByZero, invalidConversion, nullException
    }

    /// The multiply-adds that one unit of WebAssembly fuel counts as.
    static let workPerFuel: UInt64 = 5
    /// The result of a WebAssembly task whose description is malformed.
    static let ofInvalidTask = TaskResult(status: 0x900, work: 0)

    public private(set) var ending: Ending
    /// A program's standard output and the files that it wrote. Both are empty if it failed.
    public private(set) var output: ArraySlice<UInt8>
    public private(set) var files = FileArchive()
    /// A program's standard error, or its end.
    public private(set) var errorOutput: ArraySlice<UInt8>
    /// The size of the start of the standard error that is missing from `errorOutput`, if known.
    public private(set) var lostErrorByteCount = 0
    /// Some paths that the program looked for in vain, the latest first.
    public private(set) var missingPaths: [String] = []
    private let result: TaskResult

    /// Decodes a result that is not trusted.
    public init(_ result: TaskResult, profile: WebAssemblyProfile) {
        (self.result, output, errorOutput) = (result, result.output[...], result.log[...])
        let detail = UInt8(truncatingIfNeeded: result.status)
        ending =
            switch result.status >> 8 & 0xFF {
            case 0 where detail != 0 || result.status == 0: .exited(code: Int(detail))
            case 1: Trap(rawValue: detail).map(Ending.trapped) ?? .invalidTask
            case 2: .outOfFuel
            case 3: .outputTooLong
            case 4: .standardErrorTooLong
            case 5: .invalidModule
            case 6: .unknownImport
            case 7: .noEntryPoint
            case 8: .moduleTooLarge
            case 10: .fileSystemFull
            case 11: .uncaughtException
            default: .invalidTask
            }
        if profile != .wasm1, (try? unpack()) == nil {
            (ending, output, errorOutput) = (.invalidTask, [], [])
        }
    }

    private mutating func unpack() throws(WireError) {
        var reader = ByteReader(result.log)
        let outputCount = Int(try reader.readUInt32())
        let (filesCount, errorCount) = (Int(try reader.readUInt32()), Int(try reader.readUInt32()))
        var rest = reader.readRemaining()[...]
        while true {
            guard let end = rest.firstIndex(of: 0) else { throw .invalid }
            let path = rest[..<end]
            rest = rest[(end + 1)...]
            if path.isEmpty { break }
            missingPaths.append(String(decoding: path, as: UTF8.self))
        }
        guard outputCount + filesCount <= result.output.count,
            let archive = FileArchive(decoding: result.output[outputCount...].prefix(filesCount))
        else { throw .invalid }
        (output, files) = (result.output[..<outputCount], archive)
        errorOutput = succeeded ? result.output[(outputCount + filesCount)...] : rest
        lostErrorByteCount = max(0, errorCount - errorOutput.count)
    }

    public var succeeded: Bool { ending == .exited(code: 0) }
    /// Whether the module is at fault, so that every task of its job would end the same way.
    public var isOfUnusableModule: Bool {
        [.invalidModule, .unknownImport, .noEntryPoint, .moduleTooLarge].contains(ending)
    }
    public var exitCode: Int? { if case .exited(let code) = ending { code } else { nil } }
    public var fuel: UInt64 { result.work / Self.workPerFuel }
    /// Whether a failed program had asked for more memory than its task's limit.
    public var exceededMemory: Bool { result.status & (1 << 18) != 0 }

    /// The end of a program's standard error, without characters that would control a terminal.
    public var standardError: String { isOfUnusableModule ? "" : printableLog }

    /// The standard output of a program that has failed in a local pool, and its printable end.
    public var failedOutput: [UInt8] { succeeded ? [] : result.output }
    public var failedOutputText: String { Self.printable(failedOutput[...]) }

    private var printableLog: String { Self.printable(errorOutput) }

    private static func printable(_ bytes: ArraySlice<UInt8>) -> String {
        let end = bytes.suffix(Limits.taskLogByteCount)
        let text = String(decoding: end, as: UTF8.self).unicodeScalars.filter { $0 != "\r" }
        let safe = text.map { scalar -> Unicode.Scalar in
            let isControl =
                scalar.properties.generalCategory == .control || scalar.properties.isBidiControl
            return isControl && scalar != "\n" && scalar != "\t" ? "\u{FFFD}" : scalar
        }
        return String(String.UnicodeScalarView(safe))
    }

    /// How a program ended, in words that follow a subject such as "task 7".
    public var reason: String {
        let denied = [(16, "files"), (17, "sockets")].filter { result.status & (1 << $0.0) != 0 }
        var wishes: [String] = []
        if !denied.isEmpty {
            wishes.append(denied.map(\.1).joined(separator: " and ") + ", which a job cannot use")
        }
        if exceededMemory, ending != .moduleTooLarge { wishes.append("more memory than its limit") }
        guard !wishes.isEmpty else { return endingText }
        return endingText + " after asking for " + wishes.joined(separator: ", and for ")
    }

    private var logLine: Substring { printableLog.prefix { $0 != "\n" }.prefix(100) }

    private var endingText: String {
        switch ending {
        case .exited(let code): "exited with code \(code)"
        case .trapped(let trap): Self.text(of: trap)
        case .outOfFuel: "ran out of fuel"
        case .outputTooLong: "wrote more output than its limit"
        case .standardErrorTooLong: "wrote more than 16 MiB to standard error"
        case .fileSystemFull:
            "wrote more than its file system holds: 256 MiB in \(Limits.jobFileCount) files, with "
                + "paths of \(Limits.jobPathByteCount) bytes"
        case .uncaughtException: "threw an exception that it did not catch"
        case .invalidModule where errorOutput.isEmpty:
            "has a module that is damaged, or that uses a feature which jobs lack"
        case .invalidModule where printableLog == "legacy exceptions":
            "has a module with legacy exceptions: build it with -mllvm -wasm-use-legacy-eh=false"
        case .invalidModule: "has a module that uses \(logLine), which jobs cannot"
        case .unknownImport where errorOutput.isEmpty: "imports a WASI function with the wrong type"
        case .unknownImport: "imports \(logLine), which is not in WASI preview 1"
        case .noEntryPoint:
            "has no _start function or no memory: build a program with main, not a library"
        case .moduleTooLarge where exceededMemory: "needs more memory than its limit to start"
        case .moduleTooLarge: "has more tables, or larger ones, than a job may have"
        case .invalidTask: "has a malformed description or result"
        }
    }

    private static func text(of trap: Trap) -> String {
        switch trap {
        case .unreachable: "aborted"
        case .memoryOutOfBounds:
            "accessed memory out of bounds (a bad pointer, or a stack that is too small: link with "
                + "-Wl,-z,stack-size=8388608 -Wl,--stack-first)"
        case .tableOutOfBounds, .nullCall: "called an invalid function pointer"
        case .wrongSignature: "called a function pointer of the wrong type"
        case .integerOverflow: "overflowed an integer in a division or conversion"
        case .divisionByZero: "divided an integer by zero"
        case .invalidConversion: "converted NaN to an integer"
        case .nullException: "threw a null exception"
        }
    }
}
