/// Scans of a vocabulary's logits, four at a time. The compiler does not vectorize comparisons of
/// floats on its own.
extension Span<Float> {
    /// The highest value that is not NaN, or negative infinity if there is none.
    var highest: Float {
        var (even, odd) = (SIMD4(repeating: -Float.infinity), SIMD4(repeating: -Float.infinity))
        let end = count / 8 * 8
        for start in stride(from: 0, to: end, by: 8) {
            let (first, second) = (lanes(at: start), lanes(at: start + 4))
            even.replace(with: first, where: first .> even)
            odd.replace(with: second, where: second .> odd)
        }
        var highest = Swift.max(even.max(), odd.max())
        for index in end..<count where self[index] > highest { highest = self[index] }
        return highest
    }

    /// Whether no value is NaN or positive infinity.
    var isBelowInfinity: Bool {
        var below = SIMDMask<SIMD4<Int32>>(repeating: true)
        let end = count / 4 * 4
        for start in stride(from: 0, to: end, by: 4) { below .&= lanes(at: start) .< .infinity }
        return all(below) && (end..<count).allSatisfy { self[$0] < .infinity }
    }

    /// Calls `body` with the index of each value that is at least `floor`, in ascending order. It
    /// is fast if those are few.
    @inline(__always)
    func forEachIndex(atLeast floor: Float, _ body: (Int) -> Void) {
        for start in stride(from: 0, to: count, by: 128) {
            let block = start..<Swift.min(start + 128, count)
            guard extracting(block).highest >= floor else { continue }
            for index in block where self[index] >= floor { body(index) }
        }
    }

    /// Copies the values to an array of the same length, with negative infinity in place of NaN.
    func copyWithoutNaN(to array: inout [Float]) {
        var target = array.mutableSpan
        precondition(target.count == count)
        for index in indices { target[index] = self[index] > -.infinity ? self[index] : -.infinity }
    }

    @inline(__always)
    private func lanes(at start: Int) -> SIMD4<Float> {
        let four = extracting(start..<start + 4)
        return SIMD4(four[0], four[1], four[2], four[3])
    }
}
