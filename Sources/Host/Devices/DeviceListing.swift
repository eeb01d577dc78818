import CDevice
import Platform
public import Primitives

/// The name and properties of one of this machine's OpenCL devices.
public struct DeviceDescription: Hashable, Sendable {
    /// The path of the `bored` executable, which is launched as the child process that drives the
    /// OpenCL device.
    let program: String
    public let number: Int
    public let name: String
    public let memoryByteCount: Int
    /// The size in bytes of the largest single buffer that the OpenCL device can allocate.
    let bufferByteLimit: Int
    /// Whether the OpenCL device is a GPU, as opposed to a CPU or another accelerator.
    public let isGraphicsCard: Bool
    /// Whether the OpenCL device is a GPU that uses main memory instead of memory of its own.
    public var isIntegrated: Bool { isGraphicsCard && !hasOwnMemory }
    let hasOwnMemory: Bool

    /// The main function of the child process that drives an OpenCL device. Returns the process's
    /// exit code.
    public static func serve(number: Int) -> Int32 { bored_device_serve(Int32(number)) }
}

/// This machine's OpenCL devices, as far as their drivers list them.
public struct DeviceListing: Sendable {
    public private(set) var devices: [DeviceDescription] = []
    /// The driver failure that cut the list of OpenCL devices short; nil if the list is complete.
    public private(set) var fault: DeviceError?

    /// Enumerates the OpenCL devices in a child process. There are none if libOpenCL is missing.
    ///
    /// - Parameters:
    ///   - program: the executable to run as the child process.
    ///   - patience: how long the drivers may take in all; nil for the default.
    public init(program: String, patience: Interval? = nil) {
        do throws(DeviceError) {
            let process = try DeviceProcess(program: program, number: 0)
            process.patience = patience ?? DeviceSettings.listingPatience
            process.deadline = SystemClock.now() + process.patience
            for number in 0..<DeviceSettings.deviceCount {
                let reply = try process.run(.init(bored_device_describe, slot: number))
                let bufferByteLimit = Int(clamping: reply.buffer_size_limit)
                devices.append(
                    DeviceDescription(
                        program: program, number: number,
                        name: process.text.isEmpty ? "unnamed device" : process.text,
                        memoryByteCount: Int(clamping: reply.memory_size),
                        bufferByteLimit: bufferByteLimit > 0 ? bufferByteLimit : .max,
                        isGraphicsCard: reply.is_graphics_card != 0,
                        hasOwnMemory: reply.shares_main_memory == 0))
            }
        } catch {
            guard error.status != Int32(bored_device_not_found) else { return }
            fault = error.adding("while listing its devices")
        }
    }

    /// The OpenCL devices that a lowercase value of `--device` selects, best first. Integrated GPUs
    /// come last: they report most of main memory as theirs, but are slower than a discrete GPU.
    public func candidates(for word: String) -> [DeviceDescription] {
        if let number = Int(word), devices.indices.contains(number) { return [devices[number]] }
        return devices.filter {
            word == "auto"
                ? $0.isGraphicsCard : word.count > 1 && $0.name.lowercased().contains(word)
        }.sorted {
            $0.isIntegrated == $1.isIntegrated
                ? $0.memoryByteCount > $1.memoryByteCount : $1.isIntegrated
        }
    }
}
