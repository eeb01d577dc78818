import Devices
import Engine
import Glibc
import Groups
import JSON
import Platform
import Primitives
import Synchronization
import Tensors

/// `bored devices`: lists the OpenCL devices, and tests and benchmarks each one.
enum DevicesCommand: Command {
    static let specification = CommandSpecification(
        "devices", "list and test GPUs",
        options: [
            .threads,
            .init(.serve, .value("NUMBER"), "run as a device's worker process (internal)"),
            .config, .json,
        ])

    /// The path of the running executable, which stays valid after an upgrade replaces the file.
    fileprivate static let program = ChildProcess.ownPath
    fileprivate static var advice: String {
        // Only a statically linked program exports no symbols. The address is not used.
        guard unsafe dlsym(nil, "malloc") != nil else {
            return "the static build can't load drivers, so use the one for glibc or a container"
        }
        return "install ocl-icd-libopencl1 and your GPU's OpenCL driver (NVIDIA's driver, AMD's "
            + "ROCm or Intel's compute runtime)"
    }

    /// Says which OpenCL driver failure hid some devices, and what to do about it.
    fileprivate static func explain(_ fault: DeviceError) -> String {
        "OpenCL driver \(fault): reinstall it, or remove its file from /etc/OpenCL/vendors"
    }

    static func run(_ settings: Settings) throws -> Int32 {
        if let number = try settings.integer(.serve, in: 0...255) {
            return DeviceDescription.serve(number: number)
        }
        let listing = DeviceListing(program: program)
        if let fault = listing.fault {
            Console.note("An \(explain(fault)).")
        } else if listing.devices.isEmpty {
            Console.note("No OpenCL device was found: \(advice).")
        }
        for description in listing.devices {
            var (speeds, fault) = ([DeviceSpeed](), String?.none)
            do {
                let device = try settings.start(description, takesAll: true)
                speeds = device.speeds
                fault = device.testAllFormats()?.description
            } catch let error as DeviceError {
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
                    + (fault.map { "\(speeds.isEmpty ? "not used" : "partly used"): it \($0)" }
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
        line.add("integrated", description.isIntegrated)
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
            .device, .value("NAME"),
            "GPU to use: none, auto, or a number or name from bored devices",
            standard: "none"),
        .init(.deviceMemory, .value("SIZE"), "GPU memory to use (default: three quarters)"),
    ]
}

extension Settings {
    /// The one GPU that this process runs layers on, if any, shared by all callers. The outer nil
    /// means not chosen yet.
    private static let chosen = Mutex<Device??>(nil)

    /// The compute kernels selected by `--kernel` (CPU instruction set) and `--device` (GPU).
    func kernels() throws -> Kernels {
        let word = string(.device)?.trimmingSpaces.lowercased() ?? "none"
        let device = try Self.chosen.withLock { chosen -> Device? in
            guard word != "none" else { return nil }
            if let chosen { return chosen }
            let device = try choose(word)
            chosen = .some(device)
            return device
        }
        guard string(.kernel) != nil else { return .best(device: device) }
        return Kernels(level: try kernelLevel(), device: device)
    }

    func tensorParallelism() throws -> TensorParallelism {
        let word = string(.tensorParallel)?.trimmingSpaces.lowercased() ?? "auto"
        guard let mode = TensorParallelism(rawValue: word) else {
            throw UsageError("--tensor-parallel takes auto, on or off.")
        }
        return mode
    }

    /// Among the GPUs that match `--device`, picks the best that passes the self-test for
    /// bit-identical results. If there is none, says why and returns nil.
    private func choose(_ word: String) throws -> Device? {
        let listing = DeviceListing(program: DevicesCommand.program)
        let candidates = listing.candidates(for: word)
        if let fault = listing.fault {
            let outcome = candidates.isEmpty ? "no GPU is used because " : ""
            Console.note("(\(outcome)an \(DevicesCommand.explain(fault)))")
        } else if candidates.isEmpty, word == "auto" {
            Console.note(
                "(no GPU is used because none was found: \(DevicesCommand.advice))")
        } else if candidates.isEmpty {
            let help =
                listing.devices.isEmpty ? DevicesCommand.advice : "run bored devices to list them"
            throw CommandError("Device '\(word)' was not found: \(help).")
        }
        for description in candidates {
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
            byteLimit: try byteCount(.deviceMemory) ?? description.memoryByteCount / 4 * 3,
            takesAll: takesAll, beside: try kernelLevel(),
            pool: try ThreadPool(threadCount: try threadCount())
        ) { Console.note("(\($0))") }
    }
}
