public import Primitives

/// An accelerator, such as a GPU, whose results are bit-identical to the CPU's. It runs whole
/// blocks of a layer if it supports all their operations, and only their matmuls otherwise. A
/// failure has no lasting effect, and the CPU redoes the work.
public protocol ComputeDevice: AnyObject, Sendable {
    /// Runs independent matmuls on the GPU as one batch. Returns those that the CPU has to compute.
    func multiply(_ products: [PreparedProduct], pool: any ParallelFor) -> [PreparedProduct]

    /// Copies the matrices of a layer's routed experts to the GPU, as far as they fit, so that no
    /// token waits for them. A token uses `usedCount` experts.
    func preload(experts: [[PanelMatrix]], usedCount: Int, pool: any ParallelFor)

    /// Runs attention and feed-forward blocks on a step's activations on the GPU, until `next`
    /// returns nil or the GPU declines a block. Only the residual stream persists between blocks.
    ///
    /// - Returns: the number of blocks run.
    func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?) -> Int

    /// Frees the GPU's copies of weights and KV caches that are no longer in use.
    func sweep()

    /// The bytes of weights that the GPU can hold in place of main memory at present; nil if it has
    /// no memory of its own. Never waits for the GPU.
    var capacity: Int? { get }

    /// Tells the GPU how many bytes of the loaded weights have no room in main memory. It is called
    /// regularly, and never waits for the GPU.
    func rely(forByteCount byteCount: Int)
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
