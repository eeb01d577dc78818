import CKernels

/// The SIMD target that the kernels use. All targets produce the same bits (`exact-1`).
public enum KernelLevel: String, Sendable, CaseIterable {
    case scalar, avx2, avx512, neon
    /// AVX-512 without VNNI, the 8-bit dot product instructions.
    case avx512bw
    /// NEON with ARM's dot product extension (`sdot`), which speeds up quantized matmuls.
    case dotprod
    /// NEON with ARM's dot product and 8-bit matrix extensions (`smmla`), which speed up quantized
    /// matmuls of several tokens further.
    case i8mm
    /// x86-64-v2, for CPUs without AVX2.
    case sse4

    /// The fastest SIMD instruction set that this CPU and the kernels both support.
    public static var detected: KernelLevel {
        let code = bored_level_detected()
        return allCases.first { $0.code == code } ?? .scalar
    }

    /// Whether this CPU supports the SIMD instruction set.
    public var isSupported: Bool { bored_level_supported(code) != 0 }

    /// Looks up a SIMD target such as `avx2` by name, ignoring case. Returns nil for an unknown
    /// name.
    public init?(named name: some StringProtocol) { self.init(rawValue: name.lowercased()) }

    var code: CInt {
        switch self {
        case .scalar: CInt(BORED_SCALAR)
        case .avx2: CInt(BORED_AVX2)
        case .avx512: CInt(BORED_AVX512)
        case .neon: CInt(BORED_NEON)
        case .avx512bw: CInt(BORED_AVX512BW)
        case .dotprod: CInt(BORED_DOTPROD)
        case .i8mm: CInt(BORED_I8MM)
        case .sse4: CInt(BORED_SSE4)
        }
    }
}

/// A class of matmul by its bottleneck: single-token (memory-bound) or batched (compute-bound),
/// with Float16 or quantized weights.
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

/// The operations of a forward pass for one SIMD target. arithmetic.md specifies their results bit
/// for bit as `exact-1`.
///
/// A row's result never depends on the other rows in the batch or on the number of threads.
public struct Kernels: Sendable {
    public let level: KernelLevel
    private let productLevel: (@Sendable (ProductKind) -> KernelLevel)?
    /// An optional accelerator, such as a GPU, which decides which operations it takes over from
    /// the CPU.
    public let device: (any ComputeDevice)?
    /// Other computers that may compute parts of large matmuls (tensor parallelism).
    public var group: (any TensorGroup)?

    /// Selects the compute kernels for a SIMD target. Traps if this CPU does not support a target.
    ///
    /// - Parameter productLevel: the target for each kind of matmul, for CPUs on which no single
    ///   target is fastest at all of them. Its answers must not change. It is called only for large
    ///   matrices, so a process that multiplies none never pays for finding out.
    public init(
        level: KernelLevel, device: (any ComputeDevice)? = nil,
        productLevel: (@Sendable (ProductKind) -> KernelLevel)? = nil
    ) {
        precondition(level.isSupported, "this CPU does not support the SIMD target")
        self.productLevel = productLevel
        self.level = level
        self.device = device
    }

    /// The SIMD target of a matmul.
    func level(of product: bored_product) -> KernelLevel {
        guard let productLevel, unsafe product.input_count * product.output_count >= 1 << 18 else {
            return level
        }
        let isQuantized = unsafe WeightFormat(code: Int(product.format)).isQuantized
        return unsafe productLevel(.init(isQuantized: isQuantized, rowCount: product.row_count))
    }

    var code: CInt { level.code }

    /// The number of 32-row weight panels that the matmul kernel processes together.
    func panelsTogether(in product: bored_product) -> Int {
        let (level, rowCount, format) = unsafe (
            level(of: product), product.row_count, product.format
        )
        if level == .avx512 || level == .avx512bw {
            return rowCount == 1 || format == WeightFormat.float16.code && rowCount <= 3 ? 4 : 2
        }
        let mostRows = level == .avx2 && format == WeightFormat.float16.code ? 4 : 1
        return rowCount <= mostRows ? 3 : 2
    }

    /// The number of widely spaced 32-row weight panels that a matmul thread reads at once, to keep
    /// several hardware prefetchers busy. It exceeds one only if all the accumulators fit in
    /// registers and, for quantized weights, only where that measured faster. Matches STREAMS,
    /// ROW_STREAMS and PASS_STREAMS in each SIMD target's C file.
    func streamCount(of product: bored_product) -> Int {
        let (level, rowCount, format) = unsafe (
            level(of: product), product.row_count, product.format
        )
        guard format != WeightFormat.float8.code else { return 1 }
        let isHalf = format == WeightFormat.float16.code
        let mostRows =
            switch level {
            case .scalar, .neon, .dotprod, .i8mm: isHalf ? 1 : 0
            case .sse4: 0
            case .avx2: isHalf ? 4 : 5
            case .avx512, .avx512bw: isHalf ? 7 : 0
            }
        return unsafe rowCount <= mostRows ? panelsTogether(in: product) : 1
    }
}

// MARK: hardware probes

extension Kernels {
    /// Reads `range` of the weights once and returns a value that depends on every byte of it. The
    /// caller times it to find the memory's read bandwidth.
    public func readProbe(_ bytes: WeightBytes, range: Range<Int>) -> UInt64 {
        precondition(range.lowerBound >= 0 && range.upperBound <= bytes.byteCount)
        precondition(range.lowerBound % 64 == 0 && range.count % 64 == 0)
        return unsafe bored_read_probe(code, bytes.base + range.lowerBound, range.count)
    }

    /// Runs multiply-adds entirely in registers and returns their count. The caller times it to
    /// find the peak matmul throughput for this kind of weights.
    public func multiplyProbe(isQuantized: Bool, roundCount: Int) -> Int {
        var result: CInt = 1
        return unsafe bored_multiply_probe(code, isQuantized ? 1 : 0, roundCount, &result)
    }
}
