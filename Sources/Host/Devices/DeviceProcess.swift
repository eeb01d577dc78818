import CDevice
import Glibc
import Platform
import Primitives

/// The reason that a GPU is unusable, phrased to follow the GPU's name in a sentence.
public struct DeviceError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// The OpenCL status code, if the device returned one.
    var status: Int32?

    /// The GPU's work was abandoned because the machine's owner is using it again. This is not a
    /// GPU failure.
    static let abandoned = DeviceError("was told to stop")

    init(_ description: String, status: Int32? = nil) {
        self.description = description
        self.status = status
    }
}

/// The name and properties of one of this machine's OpenCL devices.
public struct DeviceDescription: Hashable, Sendable {
    /// The path of the `bored` executable, which is launched as the child process that drives the
    /// OpenCL device.
    let program: String
    public let number: Int
    public let name: String
    public let memoryByteCount: Int
    /// Whether the OpenCL device is a GPU, as opposed to a CPU or another accelerator.
    public let isGraphicsCard: Bool

    /// Enumerates this machine's OpenCL devices; empty if libOpenCL is missing or no driver
    /// responds.
    public static func all(program: String) -> [DeviceDescription] {
        var found: [DeviceDescription] = []
        while found.count < DeviceSettings.deviceCount,
            let process = try? DeviceProcess(program: program, number: found.count),
            let reply = try? process.run(bored_device_order(bored_device_describe))
        {
            found.append(
                DeviceDescription(
                    program: program, number: found.count, name: process.text,
                    memoryByteCount: Int(clamping: reply.memory_size),
                    isGraphicsCard: reply.is_graphics_card != 0))
        }
        return found
    }

    /// The main function of the child process that drives an OpenCL device. Returns the process's
    /// exit code.
    public static func serve(number: Int) -> Int32 { bored_device_serve(Int32(number)) }
}

/// The child process that drives one OpenCL device. It exits when this object is released. Callers
/// must guard the object with a lock.
@safe final class DeviceProcess: @unchecked Sendable {
    static let areaByteCount = Int(bored_device_area_size)

    private var device: bored_device
    var patience = DeviceSettings.startPatience

    init(program: String, number: Int) throws(DeviceError) {
        var started = unsafe bored_device()
        // Here and below, the structure belongs to this object.
        guard unsafe bored_device_start(program, Int32(number), &started) == 0 else {
            throw DeviceError("could not be started (errno \(errno))")
        }
        unsafe device = started
    }

    deinit { unsafe bored_device_end(&device) }

    var id: Int32 { unsafe device.process }
    /// The memory shared with the GPU's child process: the area for uploads and downloads, and the
    /// command buffer.
    var area: UnsafeMutableRawPointer { unsafe UnsafeMutableRawPointer(device.area) }
    var commands: UnsafeMutablePointer<bored_device_command> { unsafe device.commands }

    /// The first line of text that the GPU's child process wrote to shared memory, such as the
    /// device's name or an error message.
    var text: String {
        let bytes = unsafe Array(UnsafeRawBufferPointer(start: area, count: 256))
        return String(String(decoding: bytes.prefix { $0 >= 32 }, as: UTF8.self).trimmingSpaces)
    }

    func send(_ order: bored_device_order) throws(DeviceError) {
        guard unsafe bored_device_send(&device, order) == 0 else {
            throw DeviceError("crashed")
        }
    }

    /// Waits for the GPU's child process to reply to the last request; nil if no reply arrives in
    /// time.
    func reply(withinMilliseconds time: Int32) throws(DeviceError) -> bored_device_reply? {
        var reply = bored_device_reply()
        let count = unsafe bored_device_wait(&device, time, &reply)
        guard count >= 0 else { throw DeviceError("crashed") }
        guard reply.status == 0 else {
            throw DeviceError("returned OpenCL error \(reply.status)", status: reply.status)
        }
        return count > 0 ? reply : nil
    }

    @discardableResult
    func run(
        _ order: bored_device_order, isAbandoned: () -> Bool = { false }
    ) throws(DeviceError) -> bored_device_reply {
        try send(order)
        let end = SystemClock.now() + patience
        repeat {
            if let reply = try reply(withinMilliseconds: DeviceSettings.lookMilliseconds) {
                return reply
            }
        } while SystemClock.now() < end && !isAbandoned()
        throw DeviceError("is not responding")
    }
}

extension bored_device_order {
    init(_ verb: Int, slot: Int = 0, size: Int = 0) {
        self.init(verb: UInt32(verb), slot: UInt32(slot), size: UInt64(size))
    }
}
