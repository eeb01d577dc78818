public import Tasks

/// A WebAssembly task's result, decoded: how the program ended, and what it wrote to stderr.
public struct WebAssemblyResult: Sendable {
    /// How a WebAssembly program ended. Every worker arrives at the same ending.
    public enum Ending: Hashable, Sendable {
        case exited(code: Int)
        case trapped(Trap)
        case outOfFuel, outputTooLong, standardErrorTooLong
        case invalidModule, unknownImport, noEntryPoint
        /// A module's initial memory or tables exceed the task's limits.
        case moduleTooLarge
        /// A task's description is malformed, or its result has an unknown status.
        case invalidTask
    }

    /// A fatal error in a WebAssembly program, numbered as in docs/specs/wasm-1.md.
    public enum Trap: UInt8, Sendable {
        case unreachable = 1
        case memoryOutOfBounds, tableOutOfBounds, nullCall, wrongSignature
        case integerOverflow, divisionByZero, invalidConversion
    }

    /// The multiply-adds that one unit of WebAssembly fuel counts as.
    static let workPerFuel: UInt64 = 5
    /// The result of a WebAssembly task whose description is malformed.
    static let ofInvalidTask = TaskResult(status: 0x900, work: 0)

    public let ending: Ending
    private let result: TaskResult

    public init(_ result: TaskResult) {
        self.result = result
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
            default: .invalidTask
            }
    }

    public var succeeded: Bool { result.status == 0 }
    public var exitCode: Int? { if case .exited(let code) = ending { code } else { nil } }
    public var fuel: UInt64 { result.work / Self.workPerFuel }
    /// Whether a failed program had asked for more memory than its task's limit.
    public var exceededMemory: Bool { result.status & (1 << 18) != 0 }

    /// The end of a program's standard error, without characters that would control a terminal.
    public var standardError: String { ending == .unknownImport ? "" : printableLog }

    private var printableLog: String {
        let text = String(decoding: result.log, as: UTF8.self).unicodeScalars.filter { $0 != "\r" }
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

    private var endingText: String {
        switch ending {
        case .exited(let code): "exited with code \(code)"
        case .trapped(let trap): Self.text(of: trap)
        case .outOfFuel: "ran out of fuel"
        case .outputTooLong: "wrote more output than its limit"
        case .standardErrorTooLong: "wrote more than 16 MiB to standard error"
        case .invalidModule:
            "has a module that is damaged, or that uses a feature which jobs lack, such as "
                + "threads, exceptions or relaxed SIMD"
        case .unknownImport where result.log.isEmpty: "imports a WASI function with the wrong type"
        case .unknownImport:
            "imports \(printableLog.prefix { $0 != "\n" }.prefix(100)), which is not in WASI "
                + "preview 1"
        case .noEntryPoint: "has no _start function: build a program with main, not a library"
        case .moduleTooLarge where exceededMemory: "needs more memory than its limit to start"
        case .moduleTooLarge: "has more tables, or larger ones, than a job may have"
        case .invalidTask: "has a malformed description or result"
        }
    }

    private static func text(of trap: Trap) -> String {
        switch trap {
        case .unreachable: "aborted"
        case .memoryOutOfBounds:
            "accessed memory out of bounds (a bad pointer, or a stack that is too small)"
        case .tableOutOfBounds, .nullCall: "called an invalid function pointer"
        case .wrongSignature: "called a function pointer of the wrong type"
        case .integerOverflow: "overflowed an integer in a division or conversion"
        case .divisionByZero: "divided an integer by zero"
        case .invalidConversion: "converted NaN to an integer"
        }
    }
}
