import CKernels

/// Something beside the processor that computes matrix products, to the same bits.
public protocol ProductDevice: AnyObject, Sendable {
    /// Whether it would be quicker at such a product.
    func wants(_ matrix: PanelMatrix, rowCount: Int) -> Bool

    /// False where the processor has to compute the product after all.
    func multiply(_ product: DeviceProduct, isAbandoned: @Sendable () -> Bool) -> Bool

    /// Gives back the memory of weights that nobody has any more.
    func sweep()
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
