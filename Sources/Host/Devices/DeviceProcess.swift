import CDevice
import Glibc
import Platform
import Primitives
import Tensors

/// The reason that a GPU is unusable, phrased to follow the GPU's name in a sentence.
public struct DeviceError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    /// The OpenCL status code, if the device returned one.
    var status: Int32?

    /// The GPU's work was abandoned because the machine's owner is using it again. This is not a
    /// GPU failure.
    static let abandoned = DeviceError("was told to stop")
    static let silent = DeviceError("is not responding")

    init(_ description: String, status: Int32? = nil) {
        self.description = description
        self.status = status
    }

    /// This GPU failure with the step at which it happened, such as "during its self-test".
    func adding(_ step: String) -> DeviceError {
        self == .abandoned ? self : DeviceError("\(description) \(step)", status: status)
    }
}

/// The child process that drives one OpenCL device. It exits when this object is released. Callers
/// must guard the object with a lock.
@safe final class DeviceProcess: @unchecked Sendable {
    static let areaByteCount = Int(bored_device_area_size)

    private var device: bored_device
    /// How long the GPU's child process may take to reply to one request before it counts as hung.
    var patience = DeviceSettings.workPatience
    /// The time by which the GPU's child process must have replied to every request. It limits the
    /// startup of a driver that always replies, but slowly.
    var deadline = Instant.never
    /// The weight formats whose matmul kernels the GPU's child process has compiled, and that have
    /// passed their self-test.
    var provenFormats: Set<WeightFormat> = []
    /// Whether the GPU's child process has replied to the last request and can take another.
    private(set) var isAnswering = true
    /// How many requests the GPU's child process has been sent.
    private(set) var roundTripCount = 0
    /// The approximate upper limit on the duration of a batch of commands.
    private(set) var commandSeconds = DeviceSettings.commandSeconds

    convenience init(_ description: DeviceDescription) throws(DeviceError) {
        try self.init(program: description.program, number: description.number)
        if !description.isGraphicsCard { commandSeconds = DeviceSettings.headlessCommandSeconds }
    }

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
        isAnswering = false
        roundTripCount += 1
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
        if count > 0 { isAnswering = true }
        guard reply.status == 0 else {
            throw DeviceError("returned OpenCL error \(reply.status)", status: reply.status)
        }
        return count > 0 ? reply : nil
    }

    @discardableResult
    func run(
        _ order: bored_device_order, isAbandoned: () -> Bool = { false }
    ) throws(DeviceError) -> bored_device_reply {
        guard SystemClock.now() < deadline else { throw DeviceError("is too slow") }
        try send(order)
        let end = min(SystemClock.now() + patience, deadline)
        repeat {
            if let reply = try reply(withinMilliseconds: DeviceSettings.lookMilliseconds) {
                return reply
            }
        } while SystemClock.now() < end && !isAbandoned()
        throw .silent
    }

    /// Has the GPU's child process compile kernels. An error includes the first line of the
    /// compiler's log.
    func compile(
        _ order: bored_device_order, isAbandoned: () -> Bool = { false }
    ) throws(DeviceError) {
        do throws(DeviceError) { try run(order, isAbandoned: isAbandoned) } catch {
            let log = error.status == nil || text.isEmpty ? "" : " (\(text))"
            throw error.adding("while compiling its kernels" + log)
        }
    }
}

extension bored_device_order {
    init(_ verb: Int, slot: Int = 0, size: Int = 0) {
        self.init(verb: UInt32(verb), slot: UInt32(slot), size: UInt64(size))
    }
}
