import CDevice
import Primitives
import Tensors

/// What one piece of GPU work needs: the GPU's child process, the caller's thread pool and the
/// measured speeds. It also splits matmuls into short GPU commands.
struct DeviceWork {
    let process: DeviceProcess
    let pool: any ParallelFor
    /// The results of the GPU's startup self-test, used to estimate run times; nil while the test
    /// runs.
    let trial: DeviceSelfTest?

    /// The offset and row stride of activations in the GPU's working memory, in floats.
    struct Rows {
        var place: Int
        var stride: Int
    }

    /// The size in floats of one token's activations on the GPU once quantized to 8 bits: 48 bytes
    /// per 32 values.
    static func roundedWidth(of width: Int) -> Int { width / 32 * 12 }

    /// Queues the commands that multiply a weight matrix by activations that are already in GPU
    /// memory, as floats or quantized.
    func multiply(
        _ matrix: PanelMatrix, in slot: Int, by rows: Rows, rowCount: Int, to results: Rows,
        _ commands: inout CommandList
    ) throws(DeviceError) {
        let width = PanelMatrix.panelWidth
        let seconds = trial?.seconds(\.device, matrix, rowCount: rowCount) ?? 0
        let commandCount = Int(seconds / process.commandSeconds) + 1
        let step = (matrix.panelCount + commandCount - 1) / commandCount
        let kernel = bored_device_multiply + 2 * matrix.format.deviceCode
        let together = rowCount > 1 ? width : DeviceSettings.slicedItemCount
        for panel in stride(from: 0, to: matrix.panelCount, by: step) {
            let count = min(step, matrix.panelCount - panel)
            try commands.launch(
                rowCount > 1 ? kernel + 1 : kernel, slots: (slot, 0),
                [
                    panel, matrix.panelByteCount, matrix.inputCount, rows.place, rowCount,
                    rows.stride, results.place + panel * width, matrix.outputCount - panel * width,
                    results.stride,
                ], width: count * together, height: (rowCount + 7) / 8, together: together,
                seconds: seconds * Double(count) / Double(matrix.panelCount))
        }
    }
}

extension WeightFormat {
    /// The number that identifies a weight format in the GPU's kernels.
    var deviceCode: Int { Int(rawValue) - 1 }
}
