public import Primitives

/// Limits on WebAssembly tasks. The sandbox has the same numbers for a task's files.
extension Limits {
    /// The number of files and directories in a task's file system.
    public static let jobFileCount = 65_536
    public static let jobFileNameByteCount = 255
    public static let jobPathByteCount = 1_024
    /// The size of a program's arguments, or of its environment, counting a terminator for each.
    static let jobArgumentByteCount = 64 * 1_024
    /// The number of modules whose machine code a node keeps, and its total size.
    static let compiledModules = (count: 8, byteCount: 512 << 20)
}
