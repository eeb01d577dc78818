import CKernels

/// An accelerator, such as a GPU, whose results are bit-identical to the CPU's. It runs whole
/// blocks of a layer if it supports all their operations, and individual matmuls otherwise. A
/// failure has no lasting effect, and the CPU redoes the work.
public protocol ComputeDevice: AnyObject, Sendable {
    /// Whether the device would be faster than the CPU at this matmul.
    func wants(_ matrix: PanelMatrix, rowCount: Int) -> Bool

    /// Runs a matmul. Returns false if the CPU has to compute it instead.
    func multiply(_ product: DeviceProduct, pool: any ParallelFor) -> Bool

    /// Runs blocks of operations on the step's activations until `next` returns nil or the device
    /// declines a block. Only the `hidden` buffer persists between blocks.
    ///
    /// - Returns: the number of blocks run.
    func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?) -> Int

    /// Frees the device's copies of weights and caches that are no longer in use.
    func sweep()
}

/// A step's activations, which a device loads as `hidden` and writes back. The pointer is valid
/// only during the call.
@safe public struct DeviceStep: Sendable {
    public let rowCount: Int
    public let width: Int
    nonisolated(unsafe) public let rows: UnsafeMutablePointer<Float>
}

extension Kernels {
    /// Calls `ComputeDevice.run`, or returns 0 if there is no device.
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

/// A matmul offloaded to a device. Its pointers are valid only during the call.
@safe public struct DeviceProduct: Sendable {
    public let matrix: PanelMatrix
    public let rowCount: Int
    /// The size of one input row: its floats, or its quantized groups if the weights are quantized.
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
