import ModelMeasurement
import Platform
import Primitives
import Runtime
import Store
import Tensors

/// The speed that a household's node reports for layouts, in weights per second.
enum NodeSpeed {
    /// Measures the speed, but keeps the saved figure unless the computer has clearly changed. A
    /// computer that boots is busy, and noise must not move layers.
    static func measure(_ settings: NodeLoopSettings, in directory: DataDirectory) throws -> UInt64
    {
        let (kernels, file) = (settings.kernels, directory.file("speed"))
        let speed = try SpeedProbe(
            kernels: kernels, pool: try ThreadPool(threadCount: settings.threadCount)
        ).weightsPerSecond()
        let setup =
            "\(kernels.level) \(settings.threadCount) \(kernels.device == nil ? "CPU" : "GPU") "
        if let text = Files.text(file), text.hasPrefix(setup),
            let saved = UInt64(text.dropFirst(setup.count)), speed / 3 < saved / 2
        {
            return saved
        }
        try? Files.write(Array("\(setup)\(speed)\n".utf8), to: file, isDurable: false)
        return speed
    }
}
