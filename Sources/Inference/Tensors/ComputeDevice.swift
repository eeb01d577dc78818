import CKernels

/// Something beside the processor that computes the same bits: whole blocks of layers where it
/// knows all their operations, and single matrix products elsewhere. Where it fails, nothing has
/// changed that counts, and the processor does the same work.
public protocol ComputeDevice: AnyObject, Sendable {
    /// Whether it would be quicker at such a product.
    func wants(_ matrix: PanelMatrix, rowCount: Int) -> Bool

    /// False where the processor has to compute the product after all.
    func multiply(_ product: DeviceProduct, pool: any ParallelFor) -> Bool

    /// Runs blocks of operations over the rows, as long as `next` has more and the device wants
    /// them. Only the buffer `hidden` is kept from one block to the next.
    ///
    /// - Returns: how many it has run.
    func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?) -> Int

    /// Gives back the memory of weights and caches that nobody has any more.
    func sweep()
}

/// The rows of a step, which a device gets as `hidden` and writes back. The pointer holds during
/// the call alone.
@safe public struct DeviceStep: Sendable {
    public let rowCount: Int
    public let width: Int
    nonisolated(unsafe) public let rows: UnsafeMutablePointer<Float>
}

extension Kernels {
    /// As `ComputeDevice.run`; 0 without a device.
    public func runOnDevice(
        _ hidden: inout FloatBuffer, rowCount: Int, width: Int, pool: some ParallelFor,
        next: () -> [DeviceOperation]?
    ) -> Int {
        guard let device, rowCount > 0 else { return 0 }
        precondition(rowCount * width <= hidden.count)
        let step = unsafe DeviceStep(rowCount: rowCount, width: width, rows: hidden.base)
        return device.run(step, pool: pool, next: next)
    }
}

/// A product as a device gets it. Its pointers hold during the call alone.
@safe public struct DeviceProduct: Sendable {
    public let matrix: PanelMatrix
    public let rowCount: Int
    /// Of a row's numbers, or for quantised weights of its rounded groups.
    public let rowByteCount: Int
    nonisolated(unsafe) private let product: bored_product

    init(_ matrix: PanelMatrix, _ product: bored_product) {
        unsafe self.product = product
        self.matrix = matrix
        rowCount = unsafe product.row_count
        let groupByteCount = MemoryLayout<bored_input_group>.stride
        rowByteCount =
            matrix.format == .float16
            ? 4 * matrix.inputCount : matrix.inputCount / Int(BORED_GROUP) * groupByteCount
    }

    public func row(_ index: Int) -> UnsafeRawPointer {
        if matrix.format == .float16 {
            return unsafe UnsafeRawPointer(product.x + index * product.x_stride)
        }
        return unsafe UnsafeRawPointer(product.groups + index * product.group_stride)
    }

    public func results(ofRow index: Int) -> UnsafeMutablePointer<Float> {
        unsafe product.y + index * product.y_stride
    }
}
