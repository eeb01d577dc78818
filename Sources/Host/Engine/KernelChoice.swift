import Platform
import Primitives
public import Tensors

extension Kernels {
    /// The fastest kernels for this machine. CPUs with AVX-512 but no VNNI throttle on wide
    /// instructions, and some read memory more slowly with them, so on those both widths are timed.
    public static func best(device: (any ComputeDevice)? = nil) -> Kernels {
        let level = KernelLevel.detected
        guard level == .avx512bw else { return Kernels(level: level, device: device) }
        return Kernels(level: level, device: device) { measuredLevels[$0.rawValue] }
    }

    private static let measuredLevels = quickestLevels(of: [.avx2, .avx512bw])

    /// Times the given SIMD levels and returns the fastest for each kind of matmul (Float16 or
    /// quantized, one token or many). Takes about 50 ms.
    public static func quickestLevels(of levels: [KernelLevel]) -> [KernelLevel] {
        let (inputCount, partCount) = (2_048, 3 * levels.count)
        // Give each matmul its own weights, so that they are not in a CPU cache.
        let partByteCount = 4 << 20
        let bytes = WeightBytes(byteCount: 2 * partCount * partByteCount) { span in
            for offset in stride(from: 0, to: span.byteCount, by: 4_096) {
                span.write([1, 36], at: offset)
            }
        }
        let rowCounts = [1, 24]
        var x = FloatBuffer(count: rowCounts[1] * inputCount)
        x.write(Array(repeating: 1, count: x.count))
        var y = FloatBuffer(count: 8_192)
        var scratch = ProductScratch(rowCount: rowCounts[1], inputCount: inputCount)
        var quickest = ProductKind.allCases.map { _ in (level: levels[0], time: Interval.hours(1)) }
        for rowCount in rowCounts {
            for (half, format) in [WeightFormat.float16, .q4K].enumerated() {
                let kind = ProductKind(isQuantized: format.isQuantized, rowCount: rowCount)
                for part in 0..<partCount {
                    let matrix = PanelMatrix(
                        bytes: bytes, byteOffset: (half * partCount + part) * partByteCount,
                        outputCount: rowCount == 1 ? 1_024 << half : 320, inputCount: inputCount,
                        format: format)
                    let (level, start) = (levels[part % levels.count], SystemClock.now())
                    Kernels(level: level).multiply(
                        matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch,
                        pool: SerialFor())
                    let time = SystemClock.now().since(start)
                    if time < quickest[kind.rawValue].time {
                        quickest[kind.rawValue] = (level, time)
                    }
                }
            }
        }
        return quickest.map(\.level)
    }
}
