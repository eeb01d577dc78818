/// A token's embedding in the precision in which its model stores it, before the embedding scale is
/// applied. It is much smaller than the Float32 values that it expands to.
public enum StoredEmbedding: Hashable, Sendable {
    /// A token embedding stored as the bit patterns of Float16 numbers.
    case float16([UInt16])
    /// A block-quantized token embedding, whose element i is `scales[i / 16] * quants[i] -
    /// minimums[i / 16]`.
    case quantized(quants: [Int8], scales: [Float], minimums: [Float])
}
