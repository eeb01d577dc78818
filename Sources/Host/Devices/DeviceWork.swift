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
        let commandCount = Int(seconds / DeviceSettings.commandSeconds) + 1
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

    /// Runs one matmul on the GPU: uploads its inputs from the CPU and downloads the results.
    /// Returns false if the GPU has no room for it.
    func run(_ product: PreparedProduct, _ memory: inout DeviceMemory) throws(DeviceError) -> Bool {
        let (matrix, size) = (product.matrix, product.rowByteCount)
        let resultSize = 4 * matrix.outputCount
        let step = min(
            product.rowCount, Limits.rowsPerStep,
            DeviceProcess.areaByteCount / max(size, resultSize))
        guard step > 0, let slot = try memory.slot(of: matrix, self) else { return false }
        try memory.reserveWork(byteCount: step * (size + resultSize), in: process)
        var commands = CommandList(process, pool: pool)
        for first in stride(from: 0, to: product.rowCount, by: step) {
            let count = min(step, product.rowCount - first)
            // Here and below, the copies cover exactly the requested byte count.
            unsafe try commands.write(byteCount: count * size, at: 0) { area in
                for row in 0..<count {
                    unsafe (area + row * size).copyMemory(
                        from: product.row(first + row), byteCount: size)
                }
            }
            try multiply(
                matrix, in: slot, by: Rows(place: 0, stride: size / 4), rowCount: count,
                to: Rows(place: step * size / 4, stride: matrix.outputCount), &commands)
            unsafe try commands.read(byteCount: count * resultSize, at: step * size) { area in
                for row in 0..<count {
                    unsafe UnsafeMutableRawPointer(product.results(ofRow: first + row)).copyMemory(
                        from: area + row * resultSize, byteCount: resultSize)
                }
            }
        }
        try commands.flush()
        return true
    }
}

extension WeightFormat {
    /// The number that identifies a weight format in the GPU's kernels.
    var deviceCode: Int { Int(rawValue) - 1 }
}
