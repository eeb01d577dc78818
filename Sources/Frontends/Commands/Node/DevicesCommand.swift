import Devices
import JSON
import Primitives
import Runtime
import Service
import Synchronization
import Tensors

/// `bored devices`: what could compute beside the processor.
enum DevicesCommand: Command {
    static let specification = CommandSpecification(
        "devices", "lists graphics cards, and tries them",
        options: [
            .threads,
            .init("serve", .value("NUMBER"), "be a device's process; the program does that itself"),
            .config, .json,
        ])

    /// This very program, also after an upgrade has replaced its file.
    fileprivate static let program = ChildProcess.ownPath
    fileprivate static let advice = "install your card's OpenCL driver, and ocl-icd-libopencl1"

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
                        ?? "self-test: the same bits as the processor"))
            for speed in speeds {
                Console.line(
                    "   \(speed.format.name), "
                        + "\(speed.rowCount == 1 ? "single tokens" : "prompts"): "
                        + "\(decimal(2 * speed.device / 1e9, 1)) GFLOP/s, "
                        + "\(decimal(speed.device / speed.processor, 2)) times the processor")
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
    /// What computes: every command that has the first has all.
    static let computing: [OptionSpecification] = [
        .kernel,
        .init(
            "device", .value("NAME"),
            "a graphics card to compute with: none, auto, or a number or name of bored devices",
            standard: "none"),
        .init("device-memory", .value("SIZE"), "its memory to use; by default three quarters"),
    ]
}

extension Settings {
    /// A process has one device, whoever asks for it; nil until somebody does.
    private static let chosen = Mutex<Device??>(nil)

    /// What `--kernel` and `--device` say.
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

    /// The one with most memory of those that are meant and pass.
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
            let help = all.isEmpty ? DevicesCommand.advice : "bored devices lists them"
            throw CommandError("There is no device '\(word)': \(help).")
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
