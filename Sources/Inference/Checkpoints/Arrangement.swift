/// An index mapping from a tensor in GGUF order to the differently ordered tensor in its file. An
/// element's offset is the sum of its row's offset and its column's offset.
public struct Arrangement: Hashable, Sendable {
    public var rows: Places
    /// The column offsets, contiguous by default.
    public var columns = Places()

    /// The identity mapping.
    static func inOrder(columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount))
    }

    /// A mapping that permutes whole rows.
    static func rows(_ rows: Places, columnCount: Int) -> Arrangement {
        var rows = rows
        rows.unit *= columnCount
        return Arrangement(rows: rows)
    }

    /// A mapping that permutes the columns within each row.
    static func columns(_ columns: Places, columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount), columns: columns)
    }
}

/// A strided mapping from indices 0, 1, 2, … to offsets.
///
/// An index is decomposed into mixed-radix digits, like minutes and seconds, and each digit has its
/// own stride.
public struct Places: Hashable, Sendable {
    /// One digit's radix and stride. The last digit is unbounded.
    public struct Digit: Hashable, Sendable {
        public var count = Int.max
        public var step: Int
    }

    /// A range of consecutive indices that share one set of digits. The last section is unbounded.
    public struct Section: Hashable, Sendable {
        public var count = Int.max
        /// The offset of the section's first index.
        public var start = 0
        /// The digits, fastest-changing first. Empty if the offsets are consecutive.
        public var digits: [Digit] = []
    }

    /// The number of elements per unit of stride.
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

    /// Returns the mapping for every second index, starting at `first`, which is 0 or 1. The
    /// mapping must have a single section.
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
    /// The block geometry of an FP8 matrix.
    public struct Block: Hashable, Sendable {
        /// The element type of the scales.
        public var type: ElementType
        public var rowCount: Int
        public var columnCount: Int
        /// The column count of the whole matrix in the file.
        public var matrixColumnCount: Int
    }

    /// The index in `Checkpoint.files` of the file with the scales.
    public var fileIndex: Int
    public var byteRange: Range<Int>
    /// Nil for MXFP4, which has one scale byte per 32 elements of a row.
    public var block: Block?
}

/// An elementwise transform from a file's values to GGUF's convention.
public enum NumberChange: Hashable, Sendable {
    case none
    /// Adds 1, for zero-centered norm weights.
    case plusOne
    /// Computes -e^x, for decay rates stored as logarithms.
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
