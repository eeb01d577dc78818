import CDevice
import Primitives
import Tensors

/// Batches commands for a GPU. Each round trip to the child process that drives the GPU costs as
/// much as a small kernel, so commands are sent together, but in batches short enough to keep the
/// owner's display responsive.
@safe struct CommandList {
    private let process: DeviceProcess
    private let pool: any ParallelFor
    private var count = 0
    /// How many bytes of the memory shared with the GPU process the queued uploads and downloads
    /// occupy.
    private var byteCount = 0
    private var seconds = 0.0
    /// The callbacks that wait for downloads from the GPU, each with its data's offset in the
    /// memory shared with the GPU process.
    private var readers: [(place: Int, take: (UnsafeRawPointer) -> Void)] = unsafe []

    /// Creates an empty batch of commands for the child process that drives a GPU.
    ///
    /// - Parameter pool: signals when the work is abandoned.
    init(_ process: DeviceProcess, pool: any ParallelFor) {
        self.process = process
        self.pool = pool
    }

    /// Queues an upload of the bytes that `fill` writes, to `offset` in the GPU buffer numbered
    /// `slot`. They must fit in the memory shared with the GPU process.
    mutating func write(
        byteCount: Int, to slot: Int = 0, at offset: Int, fill: (UnsafeMutableRawPointer) -> Void
    ) throws(DeviceError) {
        let place = try addCopy(bored_device_write, byteCount: byteCount, slot, at: offset)
        unsafe fill(process.area + place)
    }

    /// Queues a download from the GPU's activation buffer. The bytes are passed to `take` once the
    /// earlier commands have run.
    mutating func read(
        byteCount: Int, at offset: Int, take: @escaping (UnsafeRawPointer) -> Void
    ) throws(DeviceError) {
        let place = try addCopy(bored_device_read, byteCount: byteCount, 0, at: offset)
        unsafe readers.append((place, take))
    }

    /// Launches a kernel on at least `width` by `height` work-items.
    ///
    /// - Parameters:
    ///   - numbers: the arguments, as listed in the kernel's source in `CDevice/kernels`.
    ///   - together: the work-group size.
    ///   - seconds: the expected run time.
    mutating func launch(
        _ kernel: Int, slots: (Int, Int) = (0, 0), _ numbers: [Int], width: Int, height: Int = 1,
        together: Int = 64, seconds: Double = 0
    ) throws(DeviceError) {
        precondition(numbers.count <= 16)
        try makeRoom(seconds: seconds + DeviceSettings.launchSeconds)
        var command = bored_device_command()
        (command.verb, command.slots) = (UInt32(kernel), (UInt32(slots.0), UInt32(slots.1)))
        unsafe withUnsafeMutableBytes(of: &command.numbers) { bytes in
            for (index, number) in numbers.enumerated() {
                unsafe bytes.storeBytes(
                    of: UInt32(number), toByteOffset: 4 * index, as: UInt32.self)
            }
        }
        command.width = UInt32((width + together - 1) / together * together)
        (command.height, command.together) = (UInt32(height), UInt32(together))
        add(command)
    }

    /// Sends the queued commands to the GPU, waits for them to run, and passes downloaded data to
    /// its callbacks.
    mutating func flush() throws(DeviceError) {
        guard !pool.isAbandoned else { throw .abandoned }
        guard count > 0 else { return }
        try process.run(.init(bored_device_run, size: count)) { [pool] in pool.isAbandoned }
        for index in unsafe readers.indices {
            unsafe readers[index].take(process.area + readers[index].place)
        }
        (count, byteCount, seconds) = (0, 0, 0)
        unsafe readers.removeAll()
    }

    private mutating func addCopy(
        _ verb: Int, byteCount size: Int, _ slot: Int, at offset: Int
    ) throws(DeviceError) -> Int {
        precondition(size > 0 && size <= DeviceProcess.areaByteCount)
        if byteCount + size > DeviceProcess.areaByteCount { try flush() }
        try makeRoom(seconds: Double(size) / DeviceSettings.busBytesPerSecond)
        var command = bored_device_command()
        (command.verb, command.slots.0) = (UInt32(verb), UInt32(slot))
        (command.place, command.offset) = (UInt64(byteCount), UInt64(offset))
        command.size = UInt64(size)
        add(command)
        defer { byteCount += (size + 63) / 64 * 64 }
        return byteCount
    }

    private mutating func makeRoom(seconds more: Double) throws(DeviceError) {
        if count == bored_device_command_count || seconds + more > process.commandSeconds {
            try flush()
        }
        seconds += more
    }

    private mutating func add(_ command: bored_device_command) {
        // `makeRoom` has ensured that there is a free entry.
        unsafe process.commands[count] = command
        count += 1
    }
}
