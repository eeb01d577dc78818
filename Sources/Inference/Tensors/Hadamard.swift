import CKernels
public import Primitives

/// An orthogonal transform of rows of one width: a sign for each element, then a normalized
/// Hadamard matrix for each block.
public struct HadamardTransform: Sendable {
    fileprivate let blockSize: Int
    /// Each element's sign, divided by the square root of the block size.
    fileprivate let factors: [Float]

    /// - Parameter blockSize: A power of two from 4, which divides the number of signs.
    public init(blockSize: Int, isNegative: [Bool]) {
        precondition(blockSize >= 4 && blockSize.nonzeroBitCount == 1)
        precondition(isNegative.count % blockSize == 0)
        let factor = 1 / Float(blockSize).squareRoot()
        (self.blockSize, factors) = (blockSize, isNegative.map { $0 ? -factor : factor })
    }

    public var width: Int { factors.count }
}

extension Kernels {
    /// Applies a transform, or its inverse, to consecutive rows in place.
    public func apply(
        _ transform: HadamardTransform, isInverse: Bool = false, to x: inout FloatBuffer,
        at offset: Int = 0, rowCount: Int, pool: some ParallelFor
    ) {
        precondition(offset >= 0 && offset + rowCount * transform.width <= x.count)
        let (size, count) = (transform.blockSize, transform.width / transform.blockSize)
        // Parts write to disjoint blocks of memory that outlives them.
        nonisolated(unsafe) let start = unsafe x.base + offset
        pool.share(rowCount: rowCount * count, rowWork: size * size.trailingZeroBitCount) {
            blocks in
            unsafe transform.factors.withUnsafeBufferPointer { factors in
                guard let factors = factors.baseAddress else { return }
                for block in blocks {
                    unsafe bored_hadamard(
                        start + block * size, factors + block % count * size, size,
                        isInverse ? 1 : 0)
                }
            }
        }
    }
}
