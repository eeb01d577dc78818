import Devices
import Engine
import JSON
import Platform
import Primitives
import Service
import Synchronization
import Tensors

/// `bored devices`: lists the OpenCL devices, and tests and benchmarks each one.
enum DevicesCommand: Command {
    static let specification = CommandSpecification(
        "devices", "list and test GPUs",
        options: [
            .threads,
            .init("serve", .value("NUMBER"), "run as a device's worker process (internal)"),
            .config, .json,
        ])

    /// The path of the running executable, which stays valid after an upgrade replaces the file.
    fileprivate static let program = ChildProcess.ownPath
    fileprivate static let advice = "install your GPU's OpenCL driver and ocl-icd-libopencl1"

    static func run(_ settings: Settings) throws -> Int32 {
        if let number = try settings.integer("serve", in: 0...255) {
            return DeviceDescription.serve(number: number)
        }
        let found = DeviceDescription.all(program: program)
        if found.isEmpty { Console.note("No OpenCL device was found: \(advice).") }
        for description in found {
            var (speeds, fault) = ([DeviceSpeed](), String?.none)
            do { speeds = try settings.start(description, takesAll: true).speeds } catch let error
                as DeviceError
            {
                fault = error.description
            }
            if settings.wantsJSON {
                Console.line(object(description, speeds, fault).text)
                continue
            }
            Console.sentence(
                "\(description.number)  \(description.name), "
                    + "\(size(UInt64(description.memoryByteCount)))"
            )
            Console.sentence(
                "   "
                    + (fault.map { "not used: it \($0)" }
                        ?? "self-test: bit-identical to the CPU"))
            for speed in speeds {
                Console.line(
                    "   \(speed.format.name), \(speed.rowCount == 1 ? "decode" : "prefill"): "
                        + "\(decimal(2 * speed.device / 1e9, 1)) GFLOP/s, "
                        + "\(decimal(speed.device / speed.processor, 2))x the CPU")
            }
        }
        return 0
    }

    private static func object(
        _ description: DeviceDescription, _ speeds: [DeviceSpeed], _ fault: String?
    ) -> JSONLine {
        var line = JSONLine()
        line.add("number", description.number)
        line.add("name", description.name)
        line.add("graphicsCard", description.isGraphicsCard)
        line.add("memoryBytes", description.memoryByteCount)
        line.add("fault", raw: fault.map { JSONText.quoted($0) } ?? "null")
        line.add(
            "speeds",
            speeds.map { speed -> JSONLine in
                var object = JSONLine()
                object.add("format", speed.format.name)
                object.add("rows", speed.rowCount)
                object.add("gigaflops", 2 * speed.device / 1e9)
                object.add("processorGigaflops", 2 * speed.processor / 1e9)
                return object
            })
        return line
    }
}

extension OptionSpecification {
    /// The options that choose the CPU kernels and the GPU. Every command that takes `--kernel`
    /// takes all of them.
    static let computing: [OptionSpecification] = [
        .kernel,
        .init(
            "device", .value("NAME"),
            "GPU to use: none, auto, or a number or name from bored devices",
            standard: "none"),
        .init("device-memory", .value("SIZE"), "GPU memory to use (default: three quarters)"),
    ]
}

extension Settings {
    /// The one GPU that this process runs layers on, if any, shared by all callers. The outer nil
    /// means not chosen yet.
    private static let chosen = Mutex<Device??>(nil)

    /// The compute kernels selected by `--kernel` (CPU instruction set) and `--device` (GPU).
    func kernels() throws -> Kernels {
        let word = string("device")?.trimmingSpaces.lowercased() ?? "none"
        let device = try Self.chosen.withLock { chosen -> Device? in
            guard word != "none" else { return nil }
            if let chosen { return chosen }
            let device = try choose(word)
            chosen = .some(device)
            return device
        }
        guard string("kernel") != nil else { return .best(device: device) }
        return Kernels(level: try kernelLevel(), device: device)
    }

    /// Among the GPUs that match `--device`, picks the one with the most memory that passes the
    /// self-test for bit-identical results.
    private func choose(_ word: String) throws -> Device? {
        let all = DeviceDescription.all(program: DevicesCommand.program)
        let meant = all.filter { device in
            if let number = Int(word), all.indices.contains(number) {
                return device.number == number
            }
            return word == "auto"
                ? device.isGraphicsCard : word.count > 1 && device.name.lowercased().contains(word)
        }
        guard !meant.isEmpty || word == "auto" else {
            let help = all.isEmpty ? DevicesCommand.advice : "run bored devices to list them"
            throw CommandError("Device '\(word)' was not found: \(help).")
        }
        for description in meant.sorted(by: { $0.memoryByteCount > $1.memoryByteCount }) {
            do {
                let device = try start(description, takesAll: word != "auto")
                Console.note("(layers run on \(description.name))")
                return device
            } catch let error as DeviceError {
                Console.note("(\(description.name) is not used: it \(error))")
            }
        }
        return nil
    }

    fileprivate func start(_ description: DeviceDescription, takesAll: Bool) throws -> Device {
        try Device(
            description,
            byteLimit: try byteCount("device-memory") ?? description.memoryByteCount / 4 * 3,
            takesAll: takesAll, beside: try kernelLevel(),
            pool: try ThreadPool(threadCount: try threadCount())
        ) { Console.note("(\($0))") }
    }
}
