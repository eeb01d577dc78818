import CDevice
import Glibc
import Platform
import Primitives

/// Why a device is not used, as the end of a sentence about it.
public struct DeviceError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// OpenCL's, where the device has answered.
    var status: Int32?

    /// The owner is back: no fault of the device.
    static let abandoned = DeviceError("was told to stop")

    init(_ description: String, status: Int32? = nil) {
        self.description = description
        self.status = status
    }
}

/// An OpenCL device of this machine.
public struct DeviceDescription: Hashable, Sendable {
    /// The `bored` that is started for it.
    let program: String
    public let number: Int
    public let name: String
    public let memoryByteCount: Int
    /// Otherwise it is the processor in another guise, or an accelerator.
    public let isGraphicsCard: Bool

    /// None where there is no libOpenCL, or no driver that answers.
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

    /// What the process of a device does; its exit code.
    public static func serve(number: Int) -> Int32 { bored_device_serve(Int32(number)) }
}

/// The process that speaks to one device. It ends with this object, which its owner keeps behind
/// a lock.
@safe final class DeviceProcess: @unchecked Sendable {
    static let areaByteCount = Int(bored_device_area_size)

    private var device: bored_device
    var patience = DeviceSettings.startPatience

    init(program: String, number: Int) throws(DeviceError) {
        var started = unsafe bored_device()
        // The structure is this object's own, here and below.
        guard unsafe bored_device_start(program, Int32(number), &started) == 0 else {
            throw DeviceError("gets no process (error \(errno))")
        }
        unsafe device = started
    }

    deinit { unsafe bored_device_end(&device) }

    var id: Int32 { unsafe device.process }
    /// What goes to the device and what has come back, and the commands for it.
    var area: UnsafeMutableRawPointer { unsafe UnsafeMutableRawPointer(device.area) }
    var commands: UnsafeMutablePointer<bored_device_command> { unsafe device.commands }

    /// The first line of what has come back.
    var text: String {
        let bytes = unsafe Array(UnsafeRawBufferPointer(start: area, count: 256))
        return String(String(decoding: bytes.prefix { $0 >= 32 }, as: UTF8.self).trimmingSpaces)
    }

    func send(_ order: bored_device_order) throws(DeviceError) {
        guard unsafe bored_device_send(&device, order) == 0 else {
            throw DeviceError("has crashed")
        }
    }

    /// Nil where it has not come yet.
    func reply(withinMilliseconds time: Int32) throws(DeviceError) -> bored_device_reply? {
        var reply = bored_device_reply()
        let count = unsafe bored_device_wait(&device, time, &reply)
        guard count >= 0 else { throw DeviceError("has crashed") }
        guard reply.status == 0 else {
            throw DeviceError("answers with OpenCL's error \(reply.status)", status: reply.status)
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
        throw DeviceError("does not answer")
    }
}

extension bored_device_order {
    init(_ verb: Int, slot: Int = 0, size: Int = 0) {
        self.init(verb: UInt32(verb), slot: UInt32(slot), size: UInt64(size))
    }
}
