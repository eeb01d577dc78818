import CKernels
public import Primitives

extension PanelMatrix {
    /// Returns one row of a weight matrix, such as a token's embedding, without dequantizing it.
    /// Dequantizing it yields the result of `Kernels.copyRow`.
    public func storedRow(_ row: Int) -> StoredEmbedding {
        precondition(row >= 0 && row < outputCount)
        // Each array has exactly the length that the kernel writes.
        guard format.isQuantized else {
            var halves = [UInt16](repeating: 0, count: inputCount)
            unsafe bored_stored_halves(format.code, base, inputCount, row, &halves)
            return .float16(halves)
        }
        var quants = [Int8](repeating: 0, count: inputCount)
        var scales = [Float](repeating: 0, count: inputCount / 16)
        var minimums = scales
        unsafe bored_stored_quants(format.code, base, inputCount, row, &quants, &scales, &minimums)
        return .quantized(quants: quants, scales: scales, minimums: minimums)
    }
}
