import CDevice
import Platform
import Primitives
import Synchronization
import Tensors

/// Compares a GPU's matmuls with the CPU's. A weight format's kernels are compiled and compared
/// when it is first used, so that startup time does not grow with the number of formats.
struct MatmulProof {
    let work: DeviceWork
    let level: KernelLevel

    /// Compiles the GPU's matmul kernels for a weight format, and throws unless their results are
    /// bit-identical to the CPU's.
    func check(_ format: WeightFormat, _ memory: inout DeviceMemory) throws(DeviceError) {
        try work.process.compile(.init(bored_device_build, slot: format.deviceCode)) {
            work.pool.isAbandoned
        }
        try memory.withoutLimit(in: work.process) { memory throws(DeviceError) in
            // More inputs than a work-group takes at once, with as uneven a rest as blocks allow.
            let inputCount = (1_400 / format.blockInputCount) * format.blockInputCount
            let matrix = PanelMatrix.random(format, outputCount: 70, inputCount: inputCount)
            // Some GPUs flush subnormal numbers to zero.
            for (rowCount, scale): (Int, Float) in [(1, 1), (11, 1), (1, 0x1p-99), (3, 0x1p-130)] {
                _ = try compare(matrix, rowCount: rowCount, scale: scale, &memory)
            }
        }
    }

    /// Runs a matmul twice on both the GPU and the CPU, and throws if the results differ. Returns
    /// the best time of each in seconds.
    func compare(
        _ matrix: PanelMatrix, rowCount: Int, scale: Float = 1, _ memory: inout DeviceMemory
    ) throws(DeviceError) -> (device: Double, processor: Double) {
        var random = SeededRandom(seed: UInt64(rowCount))
        var x = FloatBuffer(count: rowCount * matrix.inputCount)
        x.write((0..<x.count).map { _ in (Float(random.below(1 << 24)) * 0x1p-23 - 1) * scale })
        var scratch = ProductScratch(rowCount: rowCount, inputCount: matrix.inputCount)
        let device = UnprovenDevice(work, memory)
        defer { memory = device.state.withLock { $0.memory } }
        var (seconds, results) = ([Double.infinity, .infinity], Set<[UInt32]>())
        for side in [0, 0, 1, 1] {
            var y = FloatBuffer(count: rowCount * matrix.outputCount)
            let start = SystemClock.now()
            Kernels(level: level, device: side == 0 ? device : nil).multiply(
                matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch, pool: work.pool)
            seconds[side] = min(seconds[side], SystemClock.now().since(start).seconds)
            if let fault = device.state.withLock({ $0.fault }) {
                throw fault.adding("during its self-test")
            }
            results.insert(y.array().map(\.bitPattern))
        }
        // An abandoned pool leaves the CPU's results incomplete.
        guard !work.pool.isAbandoned else { throw .abandoned }
        guard results.count == 1 else {
            let what = scale < 1 ? Self.subnormalAdvice : "\(matrix.format.name) weights"
            throw DeviceError("is not bit-identical to the CPU with \(what)")
        }
        return (seconds[0], seconds[1])
    }

    private static let subnormalAdvice =
        "very small numbers. Mesa's driver flushes them to zero on every GPU: use NVIDIA's driver, "
        + "AMD's ROCm or Intel's compute runtime"
}

/// A GPU under self-test, which takes every matmul and records why one failed.
private final class UnprovenDevice: ComputeDevice {
    private let work: DeviceWork
    let state: Mutex<(memory: DeviceMemory, fault: DeviceError?)>

    init(_ work: DeviceWork, _ memory: DeviceMemory) {
        self.work = work
        state = Mutex((memory, nil))
    }

    func preload(experts: [[PanelMatrix]], usedCount: Int, pool: any ParallelFor) {}

    func multiply(_ products: [PreparedProduct], pool: any ParallelFor) -> [PreparedProduct] {
        state.withLock { state in
            do throws(DeviceError) {
                var batch = try ProductBatch(products, work, &state.memory)
                guard batch.declined.isEmpty else { throw DeviceError("could not allocate memory") }
                try batch.run(&state.memory)
            } catch {
                state.fault = error
            }
            return state.fault == nil ? [] : products
        }
    }

    func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?) -> Int { 0 }

    func sweep() {}

    var capacity: Int? { nil }

    func rely(forByteCount byteCount: Int) {}
}
