import Platform
import Primitives
public import Tensors

/// The measured multiply-adds per second of the GPU and of the CPU, for matmuls of one weight
/// format and batch size.
public struct DeviceSpeed: Hashable, Sendable {
    public let format: WeightFormat
    public let rowCount: Int
    public let device: Double
    public let processor: Double
}

/// A GPU's startup test. It checks that every kernel's results are bit-identical to the CPU's, and
/// measures speeds to decide which work to offload.
struct DeviceSelfTest: Sendable {
    /// The GPU's and the CPU's measured matmul speeds for Float16 and then 4-bit weights, each for
    /// a single token and then for a prompt.
    private(set) var speeds: [DeviceSpeed] = []
    /// The duration of the smallest matmul in the GPU's self-test, taken as the fixed cost of
    /// offloading work to the GPU.
    private var overheadSeconds = Double.infinity

    init(of device: Device, beside level: KernelLevel, pool: some ParallelFor) throws(DeviceError) {
        var random = SeededRandom(seed: 1)
        /// Runs a matmul on both the GPU and the CPU and throws if the results differ. Returns the
        /// best time of each in seconds, the GPU's first.
        func compare(
            _ matrix: PanelMatrix, rowCount: Int, scale: Float = 1
        ) throws(DeviceError) -> [Double] {
            var x = FloatBuffer(count: rowCount * matrix.inputCount)
            x.write((0..<x.count).map { _ in (Float(random.below(1 << 24)) * 0x1p-23 - 1) * scale })
            var scratch = ProductScratch(rowCount: rowCount, inputCount: matrix.inputCount)
            let before = device.productCount
            var (seconds, results) = ([Double.infinity, .infinity], Set<[UInt32]>())
            for side in [0, 0, 1, 1] {
                var y = FloatBuffer(count: rowCount * matrix.outputCount)
                let start = SystemClock.now()
                Kernels(level: level, device: side == 0 ? device : nil).multiply(
                    matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch, pool: pool)
                seconds[side] = min(seconds[side], SystemClock.now().since(start).seconds)
                results.insert(y.array().map(\.bitPattern))
            }
            guard device.productCount == before + 2 else {
                throw DeviceError("failed its self-test")
            }
            guard results.count == 1 else {
                let what = scale < 1 ? "very small numbers" : "\(matrix.format.name) weights"
                throw DeviceError("is not bit-identical to the CPU with \(what)")
            }
            return seconds
        }
        for format in WeightFormat.allCases {
            let matrix = PanelMatrix.random(format, outputCount: 70, inputCount: 768)
            // Some GPUs flush subnormal numbers to zero.
            for (rowCount, scale): (Int, Float) in [(1, 1), (11, 1), (1, 0x1p-99), (3, 0x1p-130)] {
                overheadSeconds = min(
                    overheadSeconds, try compare(matrix, rowCount: rowCount, scale: scale)[0])
            }
        }
        try DeviceProof(device: device, level: level, pool: pool).check()
        // It takes thousands of outputs to saturate a GPU.
        let outputCount = device.description.isGraphicsCard ? 8_192 : 512
        for format in [WeightFormat.float16, .q4K] {
            let matrix = PanelMatrix.random(format, outputCount: outputCount, inputCount: 4_096)
            for rowCount in [1, DeviceSettings.promptRowCount] {
                let seconds = try compare(matrix, rowCount: rowCount)
                let work = Double(rowCount * matrix.outputCount * matrix.inputCount)
                speeds.append(
                    DeviceSpeed(
                        format: format, rowCount: rowCount, device: work / seconds[0],
                        processor: work / seconds[1]))
            }
        }
    }

    /// Estimates a matmul's duration as the longer of reading its weights and doing its arithmetic.
    func seconds(_ speed: (DeviceSpeed) -> Double, _ matrix: PanelMatrix, rowCount: Int) -> Double {
        let first = matrix.format == .float16 ? 0 : 2
        return Double(matrix.outputCount * matrix.inputCount)
            * max(1 / speed(speeds[first]), Double(rowCount) / speed(speeds[first + 1]))
    }

    /// Estimates how many seconds attention takes on the GPU. Like a single-token matmul, it does
    /// one multiply-add per Float16 read.
    func attentionSeconds(work: Int) -> Double { Double(work) / speeds[0].device }

    func isQuicker(at matrices: [PanelMatrix], rowCount: Int) -> Bool {
        let gain = matrices.reduce(0) { sum, matrix in
            sum + seconds(\.processor, matrix, rowCount: rowCount)
                - seconds(\.device, matrix, rowCount: rowCount)
        }
        return gain > overheadSeconds
    }
}

extension PanelMatrix {
    /// A weight matrix of random bits for self-tests and benchmarks, except that its quantization
    /// scales are finite and below 2.
    public static func random(_ format: WeightFormat, outputCount: Int, inputCount: Int)
        -> PanelMatrix
    {
        var random = SeededRandom(seed: UInt64(outputCount))
        let byteCount = outputCount * format.rowByteCount(inputCount: inputCount)
        var rows = (0..<byteCount).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        // The offsets of the bytes in a block that hold the top bit of an exponent.
        let (places, mask): ([Int], UInt8) =
            switch format {
            case .float16, .q8, .q4: ([1], 0xBF)
            case .q4K, .q5K: ([1, 3], 0xBF)
            case .q6K: ([209], 0xBF)
            case .mxfp4: ([0, 17], 0x7F)
            }
        for block in stride(from: 0, to: byteCount, by: format.blockByteCount) {
            for place in places { rows[block + place] &= mask }
        }
        let panels = pack(
            bytes: rows, outputCount: outputCount, inputCount: inputCount, format: format)
        return PanelMatrix(
            bytes: WeightBytes(copying: panels), byteOffset: 0, outputCount: outputCount,
            inputCount: inputCount, format: format)
    }
}
