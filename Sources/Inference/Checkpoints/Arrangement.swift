/// Where a tensor's numbers are among those of its file's tensor, if that has them in another order
/// than GGUF: the place of a number is the sum of its row's place and its column's.
public struct Arrangement: Hashable, Sendable {
    public var rows: Places
    /// Side by side, where nothing else is said.
    public var columns = Places()

    /// As the file has them.
    static func inOrder(columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount))
    }

    /// Rows in another order, each of them whole.
    static func rows(_ rows: Places, columnCount: Int) -> Arrangement {
        var rows = rows
        rows.unit *= columnCount
        return Arrangement(rows: rows)
    }

    /// Rows as they are, with their numbers in another order.
    static func columns(_ columns: Places, columnCount: Int) -> Arrangement {
        Arrangement(rows: Places(unit: columnCount), columns: columns)
    }
}

/// The places of things that are counted 0, 1, 2, …
///
/// A count is written in digits, as minutes and seconds are, and each digit has steps of its own.
public struct Places: Hashable, Sendable {
    /// How many values the digit has, and how far apart they are. The last digit has no end.
    public struct Digit: Hashable, Sendable {
        public var count = Int.max
        public var step: Int
    }

    /// Things one behind the other whose places follow one rule. The last section has no end.
    public struct Section: Hashable, Sendable {
        public var count = Int.max
        /// The place of the first.
        public var start = 0
        /// From the one that changes fastest on; none where all are in order.
        public var digits: [Digit] = []
    }

    /// How many numbers a step is.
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
        preconditionFailure("The last section has no end.")
    }

    /// Of these places, which have one section, the first and the third, or the second and the
    /// fourth, and so on.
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

    /// Stored for a rotation of two halves of each head, and read for one of neighbouring pairs:
    /// 2i of a head is stored as i, 2i + 1 as i + headSize / 2.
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

/// Where a folder has the scales of a tensor's blocks, if it has them apart.
public struct StoredScales: Hashable, Sendable {
    /// Blocks of a matrix of eight-bit numbers.
    public struct Block: Hashable, Sendable {
        /// How its scale is written.
        public var type: ElementType
        public var rowCount: Int
        public var columnCount: Int
        /// Of the file's whole matrix.
        public var matrixColumnCount: Int
    }

    /// Which of `Checkpoint.files` holds them.
    public var fileIndex: Int
    public var byteRange: Range<Int>
    /// Nil for MXFP4, which has one byte for 32 numbers of a row.
    public var block: Block?
}

/// What makes GGUF's numbers of those in a file.
public enum NumberChange: Hashable, Sendable {
    case none
    /// Of norms that are stored around 0.
    case plusOne
    /// Of rates that are stored as logarithms: -e^x.
    case negativeExponential

    @inline(always)
    func callAsFunction(_ number: Float) -> Float {
        switch self {
        case .none: number
        case .plusOne: number + 1
        case .negativeExponential:
            // The exponential is known for numbers up to 0.
            number > 0
                ? Float(-1 / ExactMath.exponential(-Double(number)))
                : Float(-ExactMath.exponential(Double(number)))
        }
    }
}
