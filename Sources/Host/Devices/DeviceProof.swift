import Primitives
import Tensors
import Transformers

/// The part of a GPU's startup self-test that covers everything but matmuls. It checks that
/// activation functions, norms and attention are bit-identical to the CPU's.
struct DeviceProof {
    let device: Device
    let level: KernelLevel
    let pool: any ParallelFor
    /// The weight format of the small model with which the GPU's self-test checks whole layers.
    static let format = WeightFormat.q8

    func check() throws(DeviceError) {
        try checkFunctions()
        try checkLayers()
    }

    /// Compares the GPU's activation functions and norms with the CPU's, on magnitudes from
    /// subnormal to huge, where division and square roots may round differently.
    private func checkFunctions() throws(DeviceError) {
        let (rowCount, width) = (100, 200)
        var random = SeededRandom(seed: 2)
        var x = FloatBuffer(count: rowCount * width)
        for index in 0..<x.count {
            let number = Float(random.below(1 << 24)) * 0x1p-23 - 1
            x[index] = Float(sign: .plus, exponent: 2 * (index / width) - 140, significand: number)
        }
        let bytes = WeightBytes(copying: x.littleEndianBytes(of: 70 * width..<72 * width))
        let weight = FloatVector(bytes: bytes, byteOffset: 0, count: width)
        let bias = FloatVector(bytes: bytes, byteOffset: 4 * width, count: width)
        let (rows, kernels) = (DeviceRows(.hidden, width: width), Kernels(level: level))
        var expected = FloatBuffer(count: x.count)
        func compare(_ operation: DeviceOperation, _ what: String) throws(DeviceError) {
            var y = FloatBuffer(count: x.count)
            y.copy(x, count: x.count)
            var block: [DeviceOperation]? = [operation]
            let count = Kernels(level: level, device: device).runOnDevice(
                &y, rowCount: rowCount, width: width, pool: pool
            ) { block.take() }
            try require(count == 1, y.array(), expected.array(), in: what)
        }
        for function in Activation.allCases {
            kernels.gate(function, gate: x, up: x, count: x.count, into: &expected)
            try compare(.activate(function, rows, times: rows, to: rows), "activations")
        }
        kernels.rootMeanSquareNorm(
            x, weight: weight, epsilon: 0x1p-140, rowCount: rowCount, width: width, into: &expected)
        try compare(.norm(rows, to: rows, weight: weight, bias: nil, epsilon: 0x1p-140), "norms")
        kernels.layerNorm(
            x, weight: weight, bias: bias, epsilon: 1e-5, rowCount: rowCount, into: &expected)
        try compare(.norm(rows, to: rows, weight: weight, bias: bias, epsilon: 1e-5), "norms")
    }

    /// Compares the GPU's output with the CPU's for a prompt and then one token, in two small
    /// layers that use most attention features.
    private func checkLayers() throws(DeviceError) {
        var attention = ModelShape.Attention(headCount: 4, keyValueHeadCount: 2, headSize: 16)
        (attention.softCap, attention.normsHeads, attention.hasInputBias) = (2, true, true)
        (attention.window, attention.windowedLayers) = (21, [true, false])
        let shape = try? ModelShape(
            .init(
                architecture: .gemma3, layerCount: 2, hiddenSize: 64, vocabularySize: 64,
                contextLength: 256, norms: .init(epsilon: 1e-5), attention: attention,
                rotation: .init(base: 10_000), feedForward: .init(size: 96)))
        guard let shape else { preconditionFailure("the shape is a constant") }
        let model = RandomModel.make(
            shape: shape, seed: 3, formats: WeightFormats(all: Self.format))
        let before = device.blockCount
        let rows = [device, nil].map { device in
            var run = LocalRun(
                model, kernels: Kernels(level: level, device: device), positionCount: 256,
                rowCountMaximum: 140)
            run.append(ArraySlice((0..<140).map { $0 * 7 % 64 }), pool: pool)
            let prompt = run.hiddenRows(140)
            run.append([5], pool: pool)
            return prompt + run.hiddenRows(1)
        }
        try require(device.blockCount == before + 8, rows[0], rows[1], in: "attention")
    }

    private func require(
        _ hasRun: Bool, _ results: [Float], _ expected: [Float], in what: String
    ) throws(DeviceError) {
        guard hasRun else { throw DeviceError("failed its self-test") }
        guard results.map(\.bitPattern) == expected.map(\.bitPattern) else {
            throw DeviceError("is not bit-identical to the CPU in \(what)")
        }
    }
}
