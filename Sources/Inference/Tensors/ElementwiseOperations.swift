import CKernels
public import Primitives

/// An activation function, as applied between the matmuls of a feed-forward network.
public enum Activation: Sendable, CaseIterable {
    /// The SiLU activation, x / (1 + exp(-x)) (Llama, Qwen, Mistral, Phi 3).
    case silu
    /// The tanh approximation of GELU (Gemma, Phi 2).
    case geluTanh
    /// Exact GELU, computed with the error function (BERT).
    case geluErf
    /// The sigmoid activation, 1 / (1 + exp(-x)), used for gating.
    case sigmoid
    /// Clamped SwiGLU (gpt-oss): g * sigmoid(1.702 * g) * (u + 1), with the gate g capped at 7 and
    /// the up projection u clamped to ±7.
    case clampedSilu
    /// max(x, 0)^2 (Nemotron).
    case squaredRelu

    /// The constant that identifies an activation function to the C kernels.
    public var code: CInt {
        switch self {
        case .silu: CInt(BORED_SILU)
        case .geluTanh: CInt(BORED_GELU_TANH)
        case .geluErf: CInt(BORED_GELU_ERF)
        case .sigmoid: CInt(BORED_SIGMOID)
        case .clampedSilu: CInt(BORED_CLAMPED_SILU)
        case .squaredRelu: CInt(BORED_SQUARED_RELU)
        }
    }
}

// MARK: activations

extension Kernels {
    /// Applies an activation function to the first `count` elements of `x`, and writes them to `y`.
    public func activate(
        _ activation: Activation, _ x: borrowing FloatBuffer, count: Int,
        into y: inout FloatBuffer, pool: some ParallelFor = SerialFor()
    ) {
        precondition(count >= 0 && count <= min(x.count, y.count))
        // Here and below, parts write to disjoint ranges of memory that outlives them.
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: count, rowWork: 1) { numbers in
            let first = numbers.lowerBound
            unsafe bored_activate(
                code, activation.code, from + first, nil, numbers.count, to + first)
        }
    }

    /// out = activation(gate) * up, where each input row holds `width` gate values followed by
    /// `width` up values (SwiGLU and GEGLU, Shazeer 2020).
    public func gate(
        _ activation: Activation, gateAndUp: borrowing FloatBuffer, width: Int, rowCount: Int,
        into out: inout FloatBuffer, pool: some ParallelFor = SerialFor()
    ) {
        RowLayout(stride: 2 * width).check(
            rowCount: rowCount, width: 2 * width, within: gateAndUp.count)
        RowLayout(stride: width).check(rowCount: rowCount, width: width, within: out.count)
        nonisolated(unsafe) let (from, to) = unsafe (gateAndUp.base, out.base)
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                let gate = unsafe from + 2 * row * width
                unsafe bored_activate(
                    code, activation.code, gate, gate + width, width, to + row * width)
            }
        }
    }

    /// Caps the gates at `limit` and clamps the up values to ±`limit`, in rows as `gate` reads
    /// them.
    public func limit(
        gateAndUp x: inout FloatBuffer, width: Int, rowCount: Int, to limit: Float,
        pool: some ParallelFor = SerialFor()
    ) {
        precondition(2 * width * rowCount <= x.count)
        nonisolated(unsafe) let base = unsafe x.base
        pool.share(rowCount: rowCount, rowWork: 2 * width) { rows in
            for row in rows {
                unsafe bored_clamp(-.infinity, limit, width, base + 2 * row * width)
                unsafe bored_clamp(-limit, limit, width, base + (2 * row + 1) * width)
            }
        }
    }

    /// out = softCap(gate) * sigmoid(gate) * softCap(up), in rows as `gate` reads them. The up
    /// values are overwritten.
    public func gate(
        softCaps caps: (gate: Float, up: Float), gateAndUp x: inout FloatBuffer, width: Int,
        rowCount: Int, into out: inout FloatBuffer, pool: some ParallelFor
    ) {
        precondition(2 * width * rowCount <= x.count && width * rowCount <= out.count)
        nonisolated(unsafe) let (from, to) = unsafe (x.base, out.base)
        pool.share(rowCount: rowCount, rowWork: 3 * width) { rows in
            for row in rows {
                let (gate, y) = unsafe (from + 2 * row * width, to + row * width)
                unsafe bored_soft_cap(code, gate, caps.gate, width, y)
                unsafe bored_soft_cap(code, gate + width, caps.up, width, gate + width)
                unsafe bored_activate(code, Activation.sigmoid.code, gate, y, width, y)
                for index in 0..<width { unsafe y[index] = y[index] * gate[width + index] }
            }
        }
    }

    /// Applies a gated activation elementwise: out = activation(gate) * up.
    public func gate(
        _ activation: Activation, gate: borrowing FloatBuffer, up: borrowing FloatBuffer,
        count: Int, into out: inout FloatBuffer
    ) {
        precondition(count >= 0 && count <= min(gate.count, up.count, out.count))
        unsafe bored_activate(code, activation.code, gate.base, up.base, count, out.base)
    }
}

// MARK: norms, sums and softmax

extension Kernels {
    /// y = x / sqrt(mean(x^2) + epsilon) * weight, row by row (RMSNorm, Zhang and Sennrich 2019).
    public func rootMeanSquareNorm(
        _ x: borrowing FloatBuffer, weight: FloatVector, epsilon: Float, rowCount: Int,
        width: Int, into y: inout FloatBuffer, pool: some ParallelFor = SerialFor()
    ) {
        precondition(weight.count == width)
        let rows = RowLayout(stride: width)
        rows.check(rowCount: rowCount, width: width, within: x.count)
        rows.check(rowCount: rowCount, width: width, within: y.count)
        // Here and below, parts write to disjoint ranges of memory that outlives them.
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                unsafe bored_rms_norm(
                    code, from + row * width, weight.base, epsilon, width, to + row * width)
            }
        }
    }

    /// Normalizes each of a row's `headCount` heads in place, as in the QK norm of Qwen 3 and Gemma
    /// 3. Uses RMSNorm, or LayerNorm if there is a bias (Phi).
    public func norm(
        heads x: inout FloatBuffer, layout: RowLayout, rowCount: Int, headCount: Int,
        weight: FloatVector, bias: FloatVector?, epsilon: Float,
        pool: some ParallelFor = SerialFor()
    ) {
        let width = weight.count
        precondition(bias.map { $0.count == width } ?? true)
        layout.check(rowCount: rowCount, width: headCount * width, within: x.count)
        nonisolated(unsafe) let base = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: headCount * width) { rows in
            for row in rows {
                for head in 0..<headCount {
                    let start = unsafe base + row * layout.stride + head * width
                    // Checked above; the kernels read all of a head before they write.
                    if let bias {
                        unsafe bored_layer_norm(
                            code, start, weight.base, bias.base, epsilon, width, start)
                    } else {
                        unsafe bored_rms_norm(code, start, weight.base, epsilon, width, start)
                    }
                }
            }
        }
    }

    /// y = (x - mean) / sqrt(variance + epsilon) * weight + bias, row by row (LayerNorm, Ba et
    /// al. 2016).
    public func layerNorm(
        _ x: borrowing FloatBuffer, weight: FloatVector, bias: FloatVector, epsilon: Float,
        rowCount: Int, into y: inout FloatBuffer, pool: some ParallelFor = SerialFor()
    ) {
        let width = weight.count
        precondition(bias.count == width)
        let rows = RowLayout(stride: width)
        rows.check(rowCount: rowCount, width: width, within: x.count)
        rows.check(rowCount: rowCount, width: width, within: y.count)
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                unsafe bored_layer_norm(
                    code, from + row * width, weight.base, bias.base, epsilon, width,
                    to + row * width)
            }
        }
    }

    /// Adds the first `count` elements of buffer `x` to buffer `y`, in place.
    public func add(
        _ x: borrowing FloatBuffer, count: Int, into y: inout FloatBuffer,
        pool: some ParallelFor = SerialFor()
    ) {
        precondition(count >= 0 && count <= min(x.count, y.count))
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: count, rowWork: 1) { numbers in
            let first = numbers.lowerBound
            unsafe bored_add(from + first, numbers.count, to + first)
        }
    }

    /// Computes the elementwise exponential of buffer `x` into buffer `y`.
    public func exponential(_ x: borrowing FloatBuffer, into y: inout FloatBuffer) {
        precondition(x.count == y.count)
        unsafe bored_exponential(code, x.base, x.count, y.base)
    }

    /// Adds a bias vector to the leading elements of each token's row in a buffer.
    public func add(
        bias: FloatVector, to x: inout FloatBuffer, layout: RowLayout, rowCount: Int,
        pool: some ParallelFor = SerialFor()
    ) {
        layout.check(rowCount: rowCount, width: bias.count, within: x.count)
        nonisolated(unsafe) let base = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: bias.count) { rows in
            for row in rows {
                unsafe bored_add(bias.base, bias.count, base + row * layout.stride)
            }
        }
    }

    /// Multiplies the first `count` elements of a buffer by `factor`, in place.
    public func scale(
        _ x: inout FloatBuffer, by factor: Float, count: Int, pool: some ParallelFor = SerialFor()
    ) {
        precondition(count >= 0 && count <= x.count)
        nonisolated(unsafe) let base = unsafe x.base
        pool.share(rowCount: count, rowWork: 1) {
            unsafe bored_scale(factor, $0.count, base + $0.lowerBound)
        }
    }

    /// Soft-caps the first `count` elements of a buffer in place: x = cap * tanh(x / cap) (Gemma
    /// 2).
    public func softCap(
        _ x: inout FloatBuffer, cap: Float, count: Int, pool: some ParallelFor = SerialFor()
    ) {
        precondition(count >= 0 && count <= x.count && cap > 0)
        nonisolated(unsafe) let base = unsafe x.base
        pool.share(rowCount: count, rowWork: 1) {
            unsafe bored_soft_cap(code, base + $0.lowerBound, cap, $0.count, base + $0.lowerBound)
        }
    }

    /// Computes the softmax of a range of a buffer in place. The denominator is summed in 16 lanes
    /// in a fixed order (sum16 in docs/specs/arithmetic.md), so that the result is deterministic.
    public func softmax(_ x: inout FloatBuffer, _ range: Range<Int>) {
        precondition(range.lowerBound >= 0 && range.upperBound <= x.count)
        guard !range.isEmpty else { return }
        var highest = x[range.lowerBound]
        for index in range where x[index] > highest { highest = x[index] }
        for index in range { x[index] = x[index] - highest }
        unsafe bored_exponential(
            code, x.base + range.lowerBound, range.count, x.base + range.lowerBound)
        var lanes = InlineArray<16, Float>(repeating: 0)
        for (place, index) in range.enumerated() {
            lanes[place % 16] = lanes[place % 16] + x[index]
        }
        for distance in [8, 4, 2, 1] {
            for lane in 0..<distance { lanes[lane] = lanes[lane] + lanes[lane + distance] }
        }
        for index in range { x[index] = x[index] / lanes[0] }
    }
}

// MARK: Float16

extension Kernels {
    /// Converts a Float32 to Float16 bits, rounding to nearest with ties to even. Every NaN becomes
    /// 0x7E00.
    public static func halfBits(_ number: Float) -> UInt16 {
        var number = number
        var half: UInt16 = 0
        unsafe bored_half_from_float(CInt(BORED_SCALAR), &number, 1, &half)
        return half
    }

    /// Converts Float16 bits to a Float32 exactly. Every NaN becomes 0x7FC00000.
    public static func float(halfBits: UInt16) -> Float {
        var half = halfBits
        var number: Float = 0
        unsafe bored_float_from_half(CInt(BORED_SCALAR), &half, 1, &number)
        return number
    }

    /// Converts an array of Float32 values to Float16 bit patterns.
    public func halfBits(_ numbers: [Float]) -> [UInt16] {
        unsafe Array(unsafeUninitializedCapacity: numbers.count) { target, count in
            count = numbers.count
            // Both arrays hold `count` elements. An empty array has nothing to convert.
            guard count > 0 else { return }
            unsafe bored_half_from_float(code, numbers, count, target.baseAddress)
        }
    }

    /// Converts an array of Float16 bit patterns to Float32.
    public func floats(halfBits: [UInt16]) -> [Float] {
        unsafe Array(unsafeUninitializedCapacity: halfBits.count) { target, count in
            count = halfBits.count
            // Both arrays hold `count` elements. An empty array has nothing to convert.
            guard count > 0 else { return }
            unsafe bored_float_from_half(code, halfBits, count, target.baseAddress)
        }
    }
}
