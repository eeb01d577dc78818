import CKernels

/// Which instructions do the arithmetic. Every level gives the same bits (`exact-1`).
public enum KernelLevel: String, Sendable, CaseIterable {
    case scalar, avx2, avx512, neon
    /// AVX-512 without VNNI, its instruction for products of bytes.
    case avx512bw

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
        case .avx512bw: CInt(BORED_AVX512BW)
        }
    }
}

/// Products that differ in what holds them up: memory or arithmetic, of floats or of bytes.
public enum ProductKind: Int, Sendable, CaseIterable {
    case float16Row, float16Rows, quantizedRow, quantizedRows

    public init(isQuantized: Bool, rowCount: Int) {
        switch (isQuantized, rowCount > 1) {
        case (false, false): self = .float16Row
        case (false, true): self = .float16Rows
        case (true, false): self = .quantizedRow
        case (true, true): self = .quantizedRows
        }
    }
}

/// The operations of a forward pass, at one level. Protocol.md ("exact-1") fixes their bits.
///
/// A row's result never depends on the rows beside it, nor on how many threads there are.
public struct Kernels: Sendable {
    public let level: KernelLevel
    /// By `ProductKind`; `level` where there are none.
    private let productLevels: [KernelLevel]
    /// Takes the work that it wants.
    public let device: (any ComputeDevice)?

    /// Traps where this machine can't run a level.
    ///
    /// - Parameter productLevel: for each kind of product, where one level is not best at all.
    public init(
        level: KernelLevel, device: (any ComputeDevice)? = nil,
        productLevel: ((ProductKind) -> KernelLevel)? = nil
    ) {
        productLevels = productLevel.map { ProductKind.allCases.map($0) } ?? []
        precondition(
            level.isSupported && productLevels.allSatisfy(\.isSupported),
            "this machine can't run the kernel level")
        self.level = level
        self.device = device
    }

    public func level(for kind: ProductKind) -> KernelLevel {
        productLevels.isEmpty ? level : productLevels[kind.rawValue]
    }

    func level(rowCount: Int, format: CInt) -> KernelLevel {
        level(for: .init(isQuantized: format != WeightFormat.float16.code, rowCount: rowCount))
    }

    var code: CInt { level.code }

    /// Panels that a kernel reads side by side for this count of rows.
    func panelsTogether(rowCount: Int, format: CInt) -> Int {
        let level = level(rowCount: rowCount, format: format)
        if level == .avx512 || level == .avx512bw {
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
            switch level(rowCount: rowCount, format: format) {
            case .scalar, .neon: isHalf ? 1 : 0
            case .avx2: isHalf ? 4 : 6
            case .avx512, .avx512bw: isHalf ? 7 : 0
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
