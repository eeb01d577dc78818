import Engine
import Platform
import Primitives
import Tensors

/// Benchmarks the matmul kernels against hardware limits: single-row matmuls against a probe that
/// only reads memory, and multi-row matmuls against a probe that only multiplies. Kernels and
/// probes alternate, so the ratios hold even if the machine's speed changes.
enum KernelBench {
    private static let outputCount = 8_192
    private static let inputCount = 2_048

    static func run() {
        // In every format, the weights exceed all CPU caches.
        let byteCount = 512 << 20
        let bytes = WeightBytes(byteCount: byteCount) { (span: inout MutableRawSpan) in
            // Untouched pages would all map to the same zero page.
            for offset in stride(from: 0, to: byteCount, by: 4_096) {
                span.write([1, 36], at: offset)
            }
        }
        for level in KernelLevel.allCases where level.isSupported && level != .scalar {
            for format in WeightFormat.allCases {
                decode(Kernels(level: level), bytes, format)
                for rowCount in [4, 16, 128] {
                    many(Kernels(level: level), bytes, format, rowCount)
                }
            }
        }
        let levels = KernelLevel.allCases.filter { $0.isSupported && $0 != .scalar }
        for (kind, level) in zip(
            ProductKind.allCases, Kernels.quickestLevels(of: levels + [.scalar]))
        {
            report("fastest for \(kind)", level.rawValue)
        }
        compareThreads()
    }

    /// Times a matmul alternately on one and on two threads. Two must never be slower, whatever
    /// else runs on the machine.
    static func compareThreads() {
        let kernels = Kernels(level: .detected)
        let bytes = WeightBytes(byteCount: 64 << 20) { (span: inout MutableRawSpan) in
            for offset in stride(from: 0, to: 64 << 20, by: 4_096) {
                span.write([1, 36], at: offset)
            }
        }
        let matrix = PanelMatrix(
            bytes: bytes, byteOffset: 0, outputCount: outputCount, inputCount: inputCount)
        guard let pool = try? ThreadPool(threadCount: 2) else { return }
        for rowCount in [1, 16] {
            let x = row(rowCount * inputCount)
            var y = FloatBuffer(count: rowCount * outputCount)
            var scratch = ProductScratch(rowCount: 0, inputCount: 0)
            var (one, two) = (0.0, 0.0)
            for _ in 0..<100 {
                one += seconds {
                    kernels.multiply(
                        matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch,
                        pool: SerialFor())
                }
                two += seconds {
                    kernels.multiply(
                        matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch, pool: pool)
                }
            }
            report("two threads, \(rowCount) rows", "\(rounded(one / two)) times one thread")
        }
        compareHandover(pool)
    }

    /// Measures the overhead of splitting a loop between two threads, and the overhead per part.
    private static func compareHandover(_ pool: ThreadPool) {
        for (partCount, isLocal) in [(2, true), (16, true), (16, false)] {
            var times: [Double] = []
            for _ in 0..<2_000 {
                times.append(seconds { pool.run(partCount: partCount, isLocal: isLocal) { _ in } })
            }
            let way = isLocal ? "local" : "shared"
            report(
                "two threads, \(partCount) empty \(way) parts",
                "\(rounded(median(times) * 1e6)) microseconds")
        }
    }

    private static func row(_ count: Int) -> FloatBuffer {
        var x = FloatBuffer(count: count)
        for index in 0..<count { x[index] = Float(index % 7) - 3 }
        return x
    }

    private static func decode(_ kernels: Kernels, _ bytes: WeightBytes, _ format: WeightFormat) {
        let byteCount = PanelMatrix.byteCount(
            outputCount: outputCount, inputCount: inputCount, format: format)
        let matrixCount = bytes.byteCount / byteCount
        let x = row(inputCount)
        var y = FloatBuffer(count: outputCount)
        var scratch = ProductScratch(rowCount: 1, inputCount: inputCount)
        var ratios: [Double] = []
        var speeds: [Double] = []
        var sum: UInt64 = 0
        for round in 0..<96 {
            let matrix = PanelMatrix(
                bytes: bytes, byteOffset: (round % matrixCount) * byteCount,
                outputCount: outputCount, inputCount: inputCount, format: format)
            let product = seconds {
                kernels.multiply(
                    matrix, by: x, rowCount: 1, into: &y, scratch: &scratch, pool: SerialFor())
            }
            let other = (round + matrixCount / 2) % matrixCount * byteCount
            let probe = seconds {
                sum &+= kernels.readProbe(bytes, range: other..<other + byteCount)
            }
            ratios.append(probe / product)
            speeds.append(Double(byteCount) / product / 1e9)
        }
        report(
            "\(kernels.level.rawValue), \(format.name), one row",
            "\(rounded(median(speeds))) GB/s, \(rounded(median(ratios))) of the read probe")
        // Use the sum, so that the compiler doesn't remove the reads.
        if sum == 1 { report("probe", "odd") }
    }

    /// Times a multi-row matmul that is sized to take about a millisecond, and reports the best of
    /// several runs.
    private static func many(
        _ kernels: Kernels, _ bytes: WeightBytes, _ format: WeightFormat, _ rowCount: Int
    ) {
        let outputs = 16_384 / rowCount
        let matrix = PanelMatrix(
            bytes: bytes, byteOffset: 0, outputCount: outputs, inputCount: inputCount,
            format: format)
        let x = row(rowCount * inputCount)
        var y = FloatBuffer(count: rowCount * outputs)
        var scratch = ProductScratch(rowCount: rowCount, inputCount: inputCount)
        var (speed, peak) = (0.0, 0.0)
        for _ in 0..<60 {
            let product = seconds {
                kernels.multiply(
                    matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch,
                    pool: SerialFor())
            }
            speed = max(speed, Double(2 * rowCount * outputs * inputCount) / product)
            var count = 0
            let probe = seconds {
                count = kernels.multiplyProbe(
                    isQuantized: format.isQuantized, roundCount: 200)
            }
            peak = max(peak, Double(2 * count) / probe)
        }
        report(
            "\(kernels.level.rawValue), \(format.name), \(rowCount) rows",
            "\(rounded(speed / 1e9)) Gop/s, \(rounded(speed / peak)) of the multiply probe")
    }
}
