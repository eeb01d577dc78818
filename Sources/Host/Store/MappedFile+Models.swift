public import Checkpoints
import Glibc
public import Platform
import Primitives
import Tensors

extension MappedFile {
    /// Memory-maps a whole model file read-only, and returns its bytes.
    public static func open(_ path: String) throws(SystemError) -> Region {
        guard let mapping = try MappedFile(try File(path, O_RDONLY)) else { return Region([]) }
        mapping.warnIfTooLargeForBuild()
        // The region retains the mapping, and the file is not modified.
        return unsafe Region(owner: mapping, bytes: mapping.bytes)
    }

    /// Maps and prefetches the weights of a piece, whose file may be replaced or removed but is
    /// never modified.
    static func weights(
        _ file: borrowing File, root: Digest? = nil, isGuarded: Bool, isCopied: Bool = false
    ) throws(SystemError) -> WeightBytes {
        guard let mapping = try MappedFile(file, isGuarded: isGuarded, isCopied: isCopied),
            let base = unsafe mapping.bytes.baseAddress
        else { return WeightBytes(copying: []) }
        mapping.warnIfTooLargeForBuild()
        if !isCopied { mapping.prefetch() }
        // The mapping covers whole pages, which the owner retains until the last view is gone.
        return unsafe WeightBytes(
            owner: mapping, base: base, byteCount: mapping.bytes.count, root: root)
    }

    /// Every model is read through a mapping. The built-in model's files are below this size, and
    /// the embedding of the smallest real model is above it.
    private func warnIfTooLargeForBuild() {
        // Only the count is read.
        if unsafe bytes.count > 3 << 20 { DebugBuild.warn() }
    }
}
