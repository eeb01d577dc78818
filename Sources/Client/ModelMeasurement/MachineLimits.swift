public import Platform
import Primitives
public import Tensors

/// This machine's memory bandwidth and peak compute, measured with the threads that a model uses.
public struct MachineLimits {
    /// The buffer that is read to measure memory bandwidth, which is larger than any CPU cache.
    let memory: WeightBytes
    public let readBytesPerSecond: Double
    public let operationsPerSecond: Double
    public let byteOperationsPerSecond: Double

    public init(kernels: Kernels, pool: ThreadPool) {
        memory = WeightBytes(byteCount: 256 << 20) { (span: inout MutableRawSpan) in
            // Pages that were never written would all map to the same zero page.
            for offset in stride(from: 0, to: span.byteCount, by: 4_096) {
                span.write([1, 60], at: offset)
            }
        }
        let memory = memory
        readBytesPerSecond = (0..<8).reduce(0) { best, _ in
            max(best, Self.readProbe(memory, kernels, pool))
        }
        func peak(_ isQuantized: Bool) -> Double {
            (0..<20).reduce(0) { best, _ in
                let start = SystemClock.now()
                pool.run(partCount: pool.threadCount) { _ in
                    _ = kernels.multiplyProbe(isQuantized: isQuantized, roundCount: 500)
                }
                let seconds = SystemClock.now().since(start).seconds
                let count = kernels.multiplyProbe(isQuantized: isQuantized, roundCount: 1) * 500
                return max(best, Double(2 * count * pool.threadCount) / max(seconds, 1e-9))
            }
        }
        operationsPerSecond = peak(false)
        byteOperationsPerSecond = peak(true)
    }

    /// Measures memory bandwidth in bytes per second, by reading a large buffer once on all
    /// threads.
    static func readProbe(_ memory: WeightBytes, _ kernels: Kernels, _ pool: ThreadPool) -> Double {
        let partSize = 2 << 20
        let start = SystemClock.now()
        pool.run(partCount: memory.byteCount / partSize) { index in
            _ = kernels.readProbe(memory, range: index * partSize..<(index + 1) * partSize)
        }
        return Double(memory.byteCount) / max(SystemClock.now().since(start).seconds, 1e-9)
    }
}
