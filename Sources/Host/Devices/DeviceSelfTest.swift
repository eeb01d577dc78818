import Primitives
public import Tensors

/// The measured multiply-adds per second of the GPU and of the CPU, for matmuls of one weight
/// format and batch size.
public struct DeviceSpeed: Hashable, Sendable {
    public let format: WeightFormat
    public let rowCount: Int
    public let device: Double
    public let processor: Double

    package init(format: WeightFormat, rowCount: Int, device: Double, processor: Double) {
        (self.format, self.rowCount) = (format, rowCount)
        (self.device, self.processor) = (device, processor)
    }
}

/// The part of a GPU's startup self-test that measures speeds, to decide which work to offload.
package struct DeviceSelfTest: Sendable {
    /// The GPU's and the CPU's measured matmul speeds for Float16 and then 4-bit weights, each for
    /// a single token and then for a prompt.
    private(set) var speeds: [DeviceSpeed] = []
    /// The duration of the smallest matmul in the GPU's self-test, taken as the fixed cost of
    /// offloading work to the GPU.
    private var overheadSeconds = Double.infinity

    /// The weight formats whose matmul speeds on the GPU stand for all: one without quantization
    /// and one with.
    static let formats = [WeightFormat.float16, .q4K]

    /// Takes measurements as given. Meant for tests.
    package init(speeds: [DeviceSpeed], overheadSeconds: Double) {
        (self.speeds, self.overheadSeconds) = (speeds, overheadSeconds)
    }

    /// Measures the GPU's and the CPU's matmul speeds. The kernels for `formats` must be compiled.
    init(_ proof: MatmulProof, isGraphicsCard: Bool, _ memory: inout DeviceMemory)
        throws(DeviceError)
    {
        // It takes thousands of outputs to saturate a GPU.
        let outputCount = isGraphicsCard ? 8_192 : 512
        for format in Self.formats {
            let small = PanelMatrix.random(format, outputCount: 70, inputCount: 768)
            overheadSeconds = min(
                overheadSeconds, try proof.compare(small, rowCount: 1, &memory).device)
            let matrix = PanelMatrix.random(format, outputCount: outputCount, inputCount: 4_096)
            for rowCount in [1, DeviceSettings.promptRowCount] {
                let seconds = try proof.compare(matrix, rowCount: rowCount, &memory)
                let work = Double(rowCount * matrix.outputCount * matrix.inputCount)
                speeds.append(
                    DeviceSpeed(
                        format: format, rowCount: rowCount, device: work / seconds.device,
                        processor: work / seconds.processor))
            }
        }
    }

    /// Estimates a matmul's duration as the longer of reading its weights and doing its arithmetic.
    func seconds(_ speed: (DeviceSpeed) -> Double, _ matrix: PanelMatrix, rowCount: Int) -> Double {
        let first = matrix.format.isQuantized ? 2 : 0
        return Double(matrix.outputCount * matrix.inputCount)
            * max(1 / speed(speeds[first]), Double(rowCount) / speed(speeds[first + 1]))
    }

    /// Estimates how many seconds attention takes on the GPU. Like a single-token matmul, it does
    /// one multiply-add per Float16 read.
    func attentionSeconds(work: Int) -> Double { Double(work) / speeds[0].device }

    /// Whether the GPU beats the CPU at a batch of matmuls. The batch pays for one round trip, and
    /// each matmul for its launch.
    package func isQuicker(at batch: [(matrix: PanelMatrix, rowCount: Int)]) -> Bool {
        var gain = 0.0
        for (matrix, rowCount) in batch {
            gain += seconds(\.processor, matrix, rowCount: rowCount)
            gain -= seconds(\.device, matrix, rowCount: rowCount) + DeviceSettings.launchSeconds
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
            case .mxfp4: ([0, 17], 0x7F)
            case .float8, .nvfp4: ([3], 0xBF)
            default: (format.factorOffsets.map { $0 + 1 }, 0xBF)
            }
        for block in stride(from: 0, to: byteCount, by: format.blockByteCount) {
            for place in places { rows[block + place] &= mask }
            // Keep the weights from rounding to zero.
            if [.float8, .nvfp4].contains(format) { rows[block + 3] |= 0x38 }
        }
        let panels = pack(
            bytes: rows, outputCount: outputCount, inputCount: inputCount, format: format)
        return PanelMatrix(
            bytes: WeightBytes(copying: panels), byteOffset: 0, outputCount: outputCount,
            inputCount: inputCount, format: format)
    }
}
