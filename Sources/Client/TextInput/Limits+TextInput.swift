import Primitives

extension Limits {
    /// The maximum length of a line in a file of requests or texts. Longer ones are rejected.
    static let fileLineByteCount = 64 * 1_024 * 1_024
    /// The files and directories that make up one table. More are rejected.
    static let tableFileCount = 100_000
    /// The piped input that is kept in order to read it again. More is rejected.
    static let pipedTableByteCount = 512 << 20
}
