/// A streaming converter from a model-specific notation for tool arguments to JSON.
enum ArgumentNotation: Hashable, Sendable {
    case gemma(GemmaArguments)
    case python(PythonArguments)

    var isWhole: Bool {
        switch self {
        case .gemma(let arguments): arguments.isWhole
        case .python(let arguments): arguments.isWhole
        }
    }

    /// Converts streamed tool call arguments from the model's notation to JSON. Consumes as much of
    /// `buffer` as is unambiguous, up to the end of the arguments.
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
