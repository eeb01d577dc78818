import Primitives
import Tensors

/// Runs independent matmuls on a GPU, such as those of a layer's experts. Their inputs cross the
/// bus in one copy and their results in another, as far as the memory shared with the GPU's child
/// process holds them.
struct ProductBatch {
    /// Some rows of a matmul, with the byte offsets of their inputs and results in those copies.
    private struct Part {
        let product: PreparedProduct
        let slot: Int
        let rows: Range<Int>
        let inputOffset: Int
        let resultOffset: Int
    }

    private let work: DeviceWork
    private var admitted: [(product: PreparedProduct, slot: Int)] = []
    /// The matmuls for which the GPU has no room.
    private(set) var declined: [PreparedProduct] = []
    private var parts: [Part] = []
    private var (inputByteCount, resultByteCount) = (0, 0)

    /// Uploads the weights that fit in GPU memory.
    init(_ products: [PreparedProduct], _ work: DeviceWork, _ memory: inout DeviceMemory)
        throws(DeviceError)
    {
        self.work = work
        for product in products {
            if product.partRowCount > 0, let slot = try memory.slot(of: product.matrix, work) {
                admitted.append((product, slot))
            } else {
                declined.append(product)
            }
        }
    }

    /// The matmuls whose weights are on the GPU.
    var products: [PreparedProduct] { admitted.map(\.product) }

    mutating func run(_ memory: inout DeviceMemory) throws(DeviceError) {
        for (product, slot) in admitted {
            for first in stride(from: 0, to: product.rowCount, by: product.partRowCount) {
                let rows = first..<min(first + product.partRowCount, product.rowCount)
                // The kernels read inputs with wide loads, which must be aligned.
                let inputs = (rows.count * product.rowByteCount + 63) / 64 * 64
                let results = rows.count * product.resultByteCount
                let needed = max(inputByteCount + inputs, resultByteCount + results)
                if needed > DeviceProcess.areaByteCount { try flush(&memory) }
                parts.append(
                    Part(
                        product: product, slot: slot, rows: rows, inputOffset: inputByteCount,
                        resultOffset: resultByteCount))
                inputByteCount += inputs
                resultByteCount += results
            }
        }
        if !parts.isEmpty { try flush(&memory) }
    }

    private mutating func flush(_ memory: inout DeviceMemory) throws(DeviceError) {
        let parts = exchange(&self.parts, with: [])
        try memory.reserveWork(byteCount: inputByteCount + resultByteCount, in: work.process)
        var commands = CommandList(work.process, pool: work.pool)
        // Here and below, `run` has given every part a range within the copy.
        unsafe try commands.write(byteCount: inputByteCount, at: 0) { area in
            for part in parts {
                let size = part.product.rowByteCount
                for (index, row) in part.rows.enumerated() {
                    unsafe area.advanced(by: part.inputOffset + index * size).copyMemory(
                        from: part.product.row(row), byteCount: size)
                }
            }
        }
        for part in parts {
            let (matrix, results) = (part.product.matrix, inputByteCount + part.resultOffset)
            try work.multiply(
                matrix, in: part.slot,
                by: .init(place: part.inputOffset / 4, stride: part.product.rowByteCount / 4),
                rowCount: part.rows.count,
                to: .init(place: results / 4, stride: matrix.outputCount), &commands)
        }
        unsafe try commands.read(byteCount: resultByteCount, at: inputByteCount) { area in
            for part in parts {
                let size = part.product.resultByteCount
                for (index, row) in part.rows.enumerated() {
                    unsafe UnsafeMutableRawPointer(part.product.results(ofRow: row)).copyMemory(
                        from: area.advanced(by: part.resultOffset + index * size), byteCount: size)
                }
            }
        }
        try commands.flush()
        (inputByteCount, resultByteCount) = (0, 0)
    }
}

extension PreparedProduct {
    fileprivate var resultByteCount: Int { 4 * matrix.outputCount }

    /// The most rows that go to the GPU at once.
    fileprivate var partRowCount: Int {
        min(Limits.rowsPerStep, DeviceProcess.areaByteCount / max(rowByteCount, resultByteCount))
    }
}
