public import BoredInference

/// A WebAssembly program that a mesh runs once for each of many indexes, as `bored job run --each`
/// does.
public struct MeshJob: Hashable, Sendable {
    /// How one run of a job's program has ended.
    public struct TaskOutput: Hashable, Sendable {
        public let index: Int
        /// The program's standard output, or the reason why it failed.
        public let result: Result<[UInt8], BoredError>
        /// The files that the program has written, by their relative paths.
        public var files: [String: [UInt8]] = [:]
        /// The program's standard error or, if it failed, the end of that.
        public var standardError: [UInt8] = []
    }

    /// A program built for wasm32-wasi.
    public var module: [UInt8]
    /// The program's arguments. Each task's index follows them.
    public var arguments: [String]
    /// The standard input of every task.
    public var input: [UInt8]?
    /// The files that every task can read, by their relative paths.
    public var files: [String: [UInt8]] = [:]

    public init(module: [UInt8], arguments: [String] = [], input: [UInt8]? = nil) {
        self.module = module
        self.arguments = arguments
        self.input = input
    }
}
