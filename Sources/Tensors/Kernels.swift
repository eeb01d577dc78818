import CKernels

/// Which instructions do the arithmetic. Every level gives the same bits (`exact-1`).
public enum KernelLevel: String, Sendable, CaseIterable {
    case scalar, avx2, avx512, neon

    /// The fastest level of this machine.
    public static var detected: KernelLevel {
        let code = bored_level_detected()
        return allCases.first { $0.code == code } ?? .scalar
    }

    /// Whether this machine can run it.
    public var isSupported: Bool { bored_level_supported(code) != 0 }

    /// The level of a name as people type it, in any case; nil where no level has that name.
    public init?(named name: some StringProtocol) { self.init(rawValue: name.lowercased()) }

    var code: CInt {
        switch self {
        case .scalar: CInt(BORED_SCALAR)
        case .avx2: CInt(BORED_AVX2)
        case .avx512: CInt(BORED_AVX512)
        case .neon: CInt(BORED_NEON)
        }
    }
}

/// The operations of a forward pass, at one level. Protocol.md ("exact-1") fixes their bits.
///
/// A row's result never depends on the rows beside it, nor on how many threads there are.
public struct Kernels: Sendable {
    public let level: KernelLevel
    /// Takes the matrix products that it wants.
    public let device: (any ProductDevice)?

    /// Traps where this machine can't run `level`.
    public init(level: KernelLevel, device: (any ProductDevice)? = nil) {
        precondition(level.isSupported, "this machine can't run the kernel level")
        self.level = level
        self.device = device
    }

    var code: CInt { level.code }

    /// Panels that a kernel reads side by side for this count of rows.
    func panelsTogether(rowCount: Int, format: CInt) -> Int {
        if level == .avx512 {
            return rowCount == 1 || format == WeightFormat.float16.code && rowCount <= 3 ? 4 : 2
        }
        let mostRows = level == .avx2 && format == WeightFormat.float16.code ? 4 : 1
        return rowCount <= mostRows ? 3 : 2
    }

    /// Panels far apart that a thread reads at the same time, which keeps several hardware
    /// prefetchers busy. More than one only where the registers hold all their sums, and for
    /// quantised panels only where it was measured to be faster. (As STREAMS, ROW_STREAMS and
    /// PASS_STREAMS in the C files of the levels.)
    func streamCount(rowCount: Int, format: CInt) -> Int {
        let isHalf = format == WeightFormat.float16.code
        let mostRows =
            switch level {
            case .scalar, .neon: isHalf ? 1 : 0
            case .avx2: isHalf ? 4 : 6
            case .avx512: isHalf ? 7 : 0
            }
        return rowCount <= mostRows ? panelsTogether(rowCount: rowCount, format: format) : 1
    }
}

// MARK: measuring this machine

extension Kernels {
    /// Reads `range` of the weights once and returns a value that depends on every byte of it. The
    /// caller times it to find the memory's read bandwidth.
    public func readProbe(_ bytes: WeightBytes, range: Range<Int>) -> UInt64 {
        precondition(range.lowerBound >= 0 && range.upperBound <= bytes.byteCount)
        precondition(range.lowerBound % 64 == 0 && range.count % 64 == 0)
        return unsafe bored_read_probe(code, bytes.base + range.lowerBound, range.count)
    }

    /// Multiplies and adds in registers alone, and returns how often. The caller times it to find
    /// the upper bound for products with such weights.
    public func multiplyProbe(isQuantized: Bool, roundCount: Int) -> Int {
        var result: CInt = 1
        return unsafe bored_multiply_probe(code, isQuantized ? 1 : 0, roundCount, &result)
    }
}
