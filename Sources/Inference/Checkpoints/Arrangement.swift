/// An index mapping from a tensor in GGUF order to the differently ordered tensor in its file. An
/// element's offset is the sum of its row's offset and its column's offset.
public struct Arrangement: Hashable, Sendable {
    public var rows: Places
    /// Maps each of a tensor's columns to its offset within a row in the file. Contiguous by
    /// default.
    public var columns = Places()

    /// Returns the index mapping for a tensor that its file already stores in GGUF order.
    static func inOrder(columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount))
    }

    /// Returns the index mapping for a tensor whose file stores its rows in a permuted order.
    static func rows(_ rows: Places, columnCount: Int) -> Arrangement {
        var rows = rows
        rows.unit *= columnCount
        return Arrangement(rows: rows)
    }

    /// Returns the index mapping for a tensor whose file permutes the columns within each row.
    static func columns(_ columns: Places, columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount), columns: columns)
    }
}

/// A strided mapping from a tensor's row or column indices to element offsets in its file.
///
/// An index is decomposed into mixed-radix digits, like minutes and seconds, and each digit has its
/// own stride.
public struct Places: Hashable, Sendable {
    /// The radix and stride of one digit of a tensor index that is decomposed in mixed radix to
    /// find its offset. The last digit is unbounded.
    public struct Digit: Hashable, Sendable {
        public var count = Int.max
        public var step: Int
    }

    /// A range of a tensor's consecutive row or column indices that map to offsets by the same
    /// strides. The last range is unbounded.
    public struct Section: Hashable, Sendable {
        public var count = Int.max
        /// The offset in the stored tensor of the first index in a range of rows or columns.
        public var start = 0
        /// The mixed-radix digits that map a tensor index to its offset, fastest-changing first.
        /// Empty if the offsets are consecutive.
        public var digits: [Digit] = []
    }

    /// The number of tensor elements per unit of an index mapping's stride, such as the row length
    /// when it maps rows.
    public var unit = 1
    public var sections: [Section]

    init(_ sections: [Section]) { self.sections = sections }

    init(unit: Int = 1, start: Int = 0, digits: [Digit] = []) {
        self.unit = unit
        sections = [Section(start: start, digits: digits)]
    }

    public func callAsFunction(_ index: Int) -> Int {
        var rest = index
        for section in sections {
            guard rest >= section.count else { return section.place(rest) * unit }
            rest -= section.count
        }
        preconditionFailure("The last section must be unbounded.")
    }

    /// Narrows a tensor's index mapping to every second row or column, starting at `first`, which
    /// is 0 or 1. The mapping must use the same strides throughout.
    func everySecond(from first: Int) -> Places {
        var section = sections[0]
        let fastest = section.digits.first ?? Digit(step: 1)
        section.start += first * fastest.step
        section.digits =
            [Digit(count: fastest.count / 2, step: 2 * fastest.step)]
            + section.digits.dropFirst()
        var half = Places([section])
        half.unit = unit
        return half
    }

    /// The permutation from half-split RoPE to interleaved RoPE: dimension 2i of a head is stored
    /// at i, and dimension 2i + 1 at i + headSize / 2.
    static func pairedHalves(headSize: Int) -> Places {
        Places(digits: [
            Digit(count: 2, step: headSize / 2), Digit(count: headSize / 2, step: 1),
            Digit(step: headSize),
        ])
    }
}

extension Places.Section {
    fileprivate func place(_ index: Int) -> Int {
        guard !digits.isEmpty else { return start + index }
        var (rest, place) = (index, start)
        for digit in digits {
            place += rest % digit.count * digit.step
            rest /= digit.count
        }
        return place
    }
}

/// The location of a tensor's block scales, for checkpoints that store them in a separate tensor.
public struct StoredScales: Hashable, Sendable {
    /// The dimensions of the blocks that share a scale in an FP8 matrix, and the scales' type.
    public struct Block: Hashable, Sendable {
        /// The element type of an FP8 matrix's block scales.
        public var type: ElementType
        public var rowCount: Int
        public var columnCount: Int
        /// The column count of a whole FP8 matrix as its file stores it, rather than of one block.
        public var matrixColumnCount: Int
    }

    /// The index in `Checkpoint.files` of the file with a quantized tensor's block scales.
    public var fileIndex: Int
    public var byteRange: Range<Int>
    /// The dimensions of the blocks that share a scale in an FP8 matrix. Nil for FP4, which has one
    /// scale byte per 32 (MXFP4) or 16 (NVFP4) elements of a row.
    public var block: Block?
}

/// An elementwise transform from a Hugging Face tensor's stored values to GGUF's convention.
public enum NumberChange: Hashable, Sendable {
    case none
    /// Adds 1 to each value, for norm weights that a checkpoint stores zero-centered.
    case plusOne
    /// Maps each value x to -e^x, for decay rates that are stored as logarithms.
    case negativeExponential

    @inline(always)
    func callAsFunction(_ number: Float) -> Float {
        switch self {
        case .none: number
        case .plusOne: number + 1
        case .negativeExponential:
            // `ExactMath.exponential` only accepts arguments up to 0.
            number > 0
                ? Float(-1 / ExactMath.exponential(-Double(number)))
                : Float(-ExactMath.exponential(Double(number)))
        }
    }
}
