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
            let findings = try examine(description, settings)
            if settings.wantsJSON {
                Console.line(object(description, findings).text)
            } else {
                show(description, findings)
            }
        }
        return 0
    }

    /// What the tests of a device have found, up to the first fault.
    private struct Findings {
        var speeds: [DeviceSpeed] = []
        var layers: [LayerTrial] = []
        var capacity = 0
        var fault: String?
        /// What the fault means for the use of the device.
        var consequence = "not used"
    }

    private static func examine(_ description: DeviceDescription, _ settings: Settings) throws
        -> Findings
    {
        var findings = Findings()
        do {
            let device = try settings.start(description, takesAll: true)
            (findings.speeds, findings.consequence) = (device.speeds, "partly used")
            if let fault = device.testAllFormats() { throw fault }
            (findings.capacity, findings.consequence) = (device.capacity ?? 0, "unreliable")
            let pool = try ThreadPool(threadCount: try settings.threadCount())
            for kind in LayerTrial.Kind.allCases {
                findings.layers += try LayerTrial.run(
                    kind, format: .q4K, on: device, beside: .best(), pool: pool)
            }
        } catch let error as DeviceError {
            findings.fault = error.description
        }
        return findings
    }

    private static func show(_ description: DeviceDescription, _ findings: Findings) {
        func phase(_ rowCount: Int) -> String { rowCount == 1 ? "decode" : "prefill" }
        Console.sentence(
            "\(description.number)  \(description.name), "
                + "\(size(UInt64(description.memoryByteCount)))")
        Console.sentence(
            findings.fault.map { "   \(findings.consequence): it \($0)" }
                ?? "   self-test: bit-identical to the CPU in all formats and in whole layers")
        if findings.capacity > 0 {
            Console.line("   adds \(size(UInt64(findings.capacity))) for weights")
        }
        for speed in findings.speeds {
            Console.line(
                "   \(speed.format.name), \(phase(speed.rowCount)): "
                    + "\(decimal(2 * speed.device / 1e9, 1)) GFLOP/s, "
                    + "\(decimal(speed.device / speed.processor, 2))x the CPU")
        }
        for trial in findings.layers {
            Console.line(
                "   \(trial.kind == .dense ? "dense" : "MoE") layer, \(phase(trial.rowCount)): "
                    + "\(decimal(1e3 * trial.deviceSeconds, 2)) ms, "
                    + "\(decimal(trial.roundTripCount, 1)) round trips, "
                    + "\(decimal(trial.processorSeconds / trial.deviceSeconds, 2))x the CPU")
        }
    }

    private static func object(_ description: DeviceDescription, _ findings: Findings) -> JSONLine {
        var line = JSONLine()
        line.add("number", description.number)
        line.add("name", description.name)
        line.add("graphicsCard", description.isGraphicsCard)
        line.add("integrated", description.isIntegrated)
        line.add("memoryBytes", description.memoryByteCount)
        line.add("capacityBytes", findings.capacity)
        line.add("fault", raw: findings.fault.map { JSONText.quoted($0) } ?? "null")
        line.add(
            "speeds",
            findings.speeds.map { speed -> JSONLine in
                var object = JSONLine()
                object.add("format", speed.format.name)
                object.add("rows", speed.rowCount)
                object.add("gigaflops", 2 * speed.device / 1e9)
                object.add("processorGigaflops", 2 * speed.processor / 1e9)
                return object
            })
        line.add(
            "layers",
            findings.layers.map { trial -> JSONLine in
                var object = JSONLine()
                object.add("kind", trial.kind.rawValue)
                object.add("rows", trial.rowCount)
                object.add("milliseconds", 1e3 * trial.deviceSeconds)
                object.add("processorMilliseconds", 1e3 * trial.processorSeconds)
                object.add("roundTrips", trial.roundTripCount)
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
