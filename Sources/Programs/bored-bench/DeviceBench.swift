import Devices
import Engine
import Platform
import Primitives
import Tensors
import Transformers

/// Measures layer speed on each OpenCL device, relative to the CPU and to the device's own memory
/// bandwidth and arithmetic throughput.
enum DeviceBench {
    private static let promptRowCount = 96

    static func run() throws {
        let listing = DeviceListing(program: ChildProcess.ownPath)
        let found = listing.devices
        if let fault = listing.fault { report("driver", fault.description) }
        if found.isEmpty { report("devices", "none") }
        let pool = try ThreadPool(threadCount: MachineCPUs.count)
        for description in found {
            let device = try Device(
                description, byteLimit: description.memoryByteCount / 4 * 3, takesAll: true,
                beside: .detected, pool: pool
            ) { print($0) }
            let limits = try device.probe()
            report(
                description.name,
                "memory bandwidth \(rounded(limits.bytesPerSecond / 1e9)) GB/s, peak "
                    + "\(rounded(2 * limits.multiplyAddsPerSecond / 1e9)) GFLOP/s")
            for format in [WeightFormat.float16, .q4K] {
                try compare(device, limits, format, pool)
            }
        }
    }

    /// Times decoding and prefill over four layers. A GPU gets the layer size of an 8B model, so
    /// that the weights exceed its caches.
    private static func compare(
        _ device: Device, _ limits: DeviceLimits, _ format: WeightFormat, _ pool: ThreadPool
    ) throws {
        let isCard = device.description.isGraphicsCard
        let (width, innerWidth) = isCard ? (4_096, 14_336) : (1_024, 3_584)
        let shape = try ModelShape(
            .init(
                architecture: .llama, layerCount: 4, hiddenSize: width, vocabularySize: 32,
                contextLength: 256, norms: .init(epsilon: 1e-5),
                attention: .init(
                    headCount: width / 128, keyValueHeadCount: width / 512, headSize: 128),
                rotation: .init(base: 10_000), feedForward: .init(size: innerWidth)))
        let model = RandomModel.make(shape: shape, seed: 1, formats: WeightFormats(all: format))
        let weightCount = shape.layerCount * width * (5 * width / 2 + 3 * innerWidth)
        let byteCount = Double(format.rowByteCount(inputCount: weightCount))
        for rowCount in [1, promptRowCount] {
            let times = [Kernels.best(device: device), .best()].map { kernels in
                var run = LocalRun(
                    model, kernels: kernels, positionCount: rowCount, rowCountMaximum: rowCount)
                let ids = ArraySlice((0..<rowCount).map { $0 % 32 })
                return (0..<(rowCount == 1 ? 20 : 3)).reduce(Double.infinity) { best, _ in
                    run.truncate(to: 0)
                    return min(best, seconds { run.append(ids, pool: pool) })
                }
            }
            let least =
                rowCount == 1
                ? byteCount / limits.bytesPerSecond
                : Double(rowCount * weightCount) / limits.multiplyAddsPerSecond
            report(
                "  \(format.name), \(rowCount == 1 ? "decode" : "prefill")",
                "\(rounded(times[1] / times[0])) times CPU speed, \(rounded(least / times[0])) "
                    + "of peak \(rowCount == 1 ? "bandwidth" : "arithmetic throughput")")
        }
    }
}
