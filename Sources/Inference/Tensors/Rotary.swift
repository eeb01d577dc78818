import CKernels
public import Primitives

/// The way in which RoPE pairs up the dimensions of a head (Su et al. 2021).
public enum RotaryStyle: Sendable {
    /// Interleaved RoPE, which pairs dimensions (0, 1), (2, 3) and so on, as in GGUF llama files.
    case neighbouringPairs
    /// Half-split RoPE, which pairs dimensions (0, n/2), (1, n/2 + 1) and so on, as in Hugging Face
    /// files and most other GGUF architectures.
    case halves

    fileprivate func rotate(
        _ head: UnsafeMutablePointer<Float>, _ angles: UnsafePointer<Float>, _ pairCount: Int
    ) {
        switch self {
        case .neighbouringPairs: unsafe bored_rotate_neighbours(head, angles, pairCount)
        case .halves: unsafe bored_rotate_halves(head, angles, pairCount)
        }
    }
}

/// A precomputed RoPE table: the cosine and sine of each position times each frequency, computed in
/// Float64 and rounded to Float32.
public struct RotaryTable: Sendable {
    public var style: RotaryStyle
    public let pairCount: Int
    public private(set) var positionCount: Int
    /// The precomputed RoPE factors, with the shape (position, dimension pair, [cosine, sine]).
    private(set) var entries: [Float]

    /// Creates a RoPE table with frequencies `base^(-2i / headSize)` for positions `0..<positions`.
    public init(headSize: Int, base: Double, positions: Int, style: RotaryStyle) {
        self.init(
            frequencies: Self.frequencies(headSize: headSize, base: base), positions: positions,
            style: style)
    }

    /// Creates a table for scaled RoPE, given each pair's frequency in radians per position and a
    /// factor for the cosines and sines. Its first entry is for position `first`.
    public init(
        frequencies: [Double], first: Int = 0, positions: Int, style: RotaryStyle, scale: Double = 1
    ) {
        precondition(!frequencies.isEmpty && positions >= 0)
        self.style = style
        pairCount = frequencies.count
        positionCount = positions
        var entries: [Float] = []
        entries.reserveCapacity(2 * frequencies.count * positions)
        for position in first..<first + positions {
            for frequency in frequencies {
                var sine = 0.0
                var cosine = 0.0
                unsafe bored_sine_cosine(Double(position) * frequency, &sine, &cosine)
                entries.append(Float(cosine * scale))
                entries.append(Float(sine * scale))
            }
        }
        self.entries = entries
    }

    /// Creates a RoPE table for `rowCount` tokens whose dimension pairs may be at different
    /// positions of another table, as in multi-axis RoPE.
    public init(_ table: RotaryTable, rowCount: Int, position: (_ row: Int, _ pair: Int) -> Int) {
        (style, pairCount, positionCount) = (table.style, table.pairCount, rowCount)
        var entries: [Float] = []
        entries.reserveCapacity(2 * table.pairCount * rowCount)
        for row in 0..<rowCount {
            for pair in 0..<table.pairCount {
                let index = 2 * (position(row, pair) * table.pairCount + pair)
                entries.append(table.entries[index])
                entries.append(table.entries[index + 1])
            }
        }
        self.entries = entries
    }

    /// Returns the table that rotates the other way, which carries a gradient back through RoPE.
    package func inverse(positionCount: Int) -> RotaryTable {
        var table = self
        table.positionCount = positionCount
        table.entries = Array(angles(at: 0..<positionCount))
        for sine in stride(from: 1, to: table.entries.count, by: 2) { table.entries[sine].negate() }
        return table
    }

    /// Returns the RoPE cosines and sines for `positions`, as (position, pair, [cosine, sine]).
    public func angles(at positions: Range<Int>) -> ArraySlice<Float> {
        entries[2 * pairCount * positions.lowerBound..<2 * pairCount * positions.upperBound]
    }

    /// Returns the unscaled RoPE frequencies, `base^(-2i / headSize)` for i in `0..<headSize / 2`.
    public static func frequencies(headSize: Int, base: Double) -> [Double] {
        precondition(headSize > 0 && headSize % 2 == 0 && base >= 1)
        return (0..<headSize / 2).map { pair in
            bored_power(base, -Double(2 * pair) / Double(headSize))
        }
    }
}

extension Kernels {
    /// Applies RoPE in place to the head at `offset`, with cosines and sines that are stored in the
    /// range `angles` of the same buffer.
    public func rotate(
        _ x: inout FloatBuffer, at offset: Int, angles: Range<Int>, style: RotaryStyle
    ) {
        precondition(offset >= 0 && offset + angles.count <= angles.lowerBound)
        precondition(angles.upperBound <= x.count)
        // In bounds: checked above.
        unsafe style.rotate(x.base + offset, x.base + angles.lowerBound, angles.count / 2)
    }

    /// Applies RoPE in place to `headCount` consecutive heads of each row, where row r is at
    /// position `firstPosition + r`. Dimensions beyond the table's pairs are unchanged.
    ///
    /// - Parameters:
    ///   - isTrailing: whether the last dimensions of each head are rotated instead of the first.
    ///   - isBackward: whether to undo interleaved RoPE instead.
    public func rotate(
        _ x: inout FloatBuffer, layout: RowLayout, rowCount: Int, headCount: Int, headSize: Int,
        firstPosition: Int, table: RotaryTable, isTrailing: Bool = false, isBackward: Bool = false,
        pool: some ParallelFor = SerialFor()
    ) {
        layout.check(rowCount: rowCount, width: headCount * headSize, within: x.count)
        precondition(firstPosition >= 0 && firstPosition + rowCount <= table.positionCount)
        precondition(2 * table.pairCount <= headSize)
        let (pairCount, style) = (table.pairCount, table.style)
        unsafe table.entries.withUnsafeBufferPointer { entries in
            guard let first = entries.baseAddress else { return }
            // The table and the buffer were bounds-checked above, and parts rotate disjoint rows.
            nonisolated(unsafe) let base =
                unsafe x.base + layout.offset + (isTrailing ? headSize - 2 * pairCount : 0)
            nonisolated(unsafe) let angles = unsafe first + 2 * pairCount * firstPosition
            pool.share(rowCount: rowCount, rowWork: headCount * headSize) { rows in
                for row in rows {
                    let own = unsafe angles + 2 * pairCount * row
                    for head in 0..<headCount {
                        let start = unsafe base + row * layout.stride + head * headSize
                        if isBackward {
                            unsafe bored_rotate_back(start, own, pairCount)
                        } else {
                            unsafe style.rotate(start, own, pairCount)
                        }
                    }
                }
            }
        }
    }
}
