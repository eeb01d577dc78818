public import Primitives

/// An accelerator, such as a GPU, whose results are bit-identical to the CPU's. It runs whole
/// blocks of a layer if it supports all their operations, and individual matmuls otherwise. A
/// failure has no lasting effect, and the CPU redoes the work.
public protocol ComputeDevice: AnyObject, Sendable {
    /// Whether the GPU would be faster than the CPU at multiplying `rowCount` tokens by `matrix`.
    func wants(_ matrix: PanelMatrix, rowCount: Int) -> Bool

    /// Runs a matmul on the GPU. Returns false if the CPU has to compute it instead.
    func multiply(_ product: PreparedProduct, pool: any ParallelFor) -> Bool

    /// Runs attention and feed-forward blocks on a step's activations on the GPU, until `next`
    /// returns nil or the GPU declines a block. Only the residual stream persists between blocks.
    ///
    /// - Returns: the number of blocks run.
    func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?) -> Int

    /// Frees the GPU's copies of weights and KV caches that are no longer in use.
    func sweep()
}

/// A step's activations in host memory, which a GPU loads as its residual stream and writes back.
/// The pointer is valid only during the call that runs the step.
@safe public struct DeviceStep: Sendable {
    public let rowCount: Int
    public let width: Int
    nonisolated(unsafe) public let rows: UnsafeMutablePointer<Float>
}

extension Kernels {
    /// Runs the attention and feed-forward blocks that `next` supplies on the GPU. Returns how many
    /// ran, which is 0 if there is no GPU.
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
