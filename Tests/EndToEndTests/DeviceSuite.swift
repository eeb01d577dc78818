import Devices
import Primitives
import Tensors
import TestFigures
import Testing

let firstDevice = (try? BuiltProgram("bored").path).flatMap {
    DeviceListing(program: $0).devices.first
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if there is no OpenCL device.
    static var device: Self {
        .slow(
            requiring: firstDevice != nil,
            "needs an OpenCL device: sudo apt-get install pocl-opencl-icd ocl-icd-libopencl1")
    }
}

/// A suite that computes on the first OpenCL device. There are several, because a device that is
/// emulated on the CPU would bring a single one close to the time limit for a suite.
protocol DeviceSuite {}

extension DeviceSuite {
    func start(byteLimit: Int = 1 << 30) throws -> Device {
        try Device(
            try #require(firstDevice), byteLimit: byteLimit, takesAll: true, beside: .detected,
            pool: SerialFor()
        ) { _ in }
    }

    func product(
        _ matrix: PanelMatrix, rowCount: Int = 2, on device: Device?
    ) -> [UInt32] {
        var random = SeededRandom(seed: UInt64(rowCount))
        var x = FloatBuffer(count: rowCount * matrix.inputCount)
        x.write((0..<x.count).map { _ in Float(random.below(20_001) - 10_000) / 777 })
        var y = FloatBuffer(count: rowCount * matrix.outputCount)
        var scratch = ProductScratch(
            rowCount: rowCount, inputCount: matrix.inputCount,
            twoTermOutputCount: rowCount == 9 ? matrix.outputCount : nil)
        Kernels(level: .scalar, device: device).multiply(
            matrix, by: x, rowCount: rowCount, into: &y, scratch: &scratch, pool: SerialFor())
        return y.array().map(\.bitPattern)
    }
}
