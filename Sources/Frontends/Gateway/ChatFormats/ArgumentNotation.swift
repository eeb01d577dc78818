/// Arguments that a model writes in a notation of its own, which become JSON as they come.
enum ArgumentNotation: Hashable, Sendable {
    case gemma(GemmaArguments)
    case python(PythonArguments)

    var isWhole: Bool {
        switch self {
        case .gemma(let arguments): arguments.isWhole
        case .python(let arguments): arguments.isWhole
        }
    }

    /// Takes what can be told from the buffer, up to the end of the arguments.
    mutating func read(_ buffer: inout [UInt8]) -> String {
        switch self {
        case .gemma(var arguments):
            defer { self = .gemma(arguments) }
            return arguments.read(&buffer)
        case .python(var arguments):
            defer { self = .python(arguments) }
            return arguments.read(&buffer)
        }
    }
}
