import CDevice
import Tensors

/// Commands on their way to a device. They are sent together, since each exchange with its process
/// takes as long as a small kernel, and in turns so short that the owner's screen gets its own.
@safe struct CommandList {
    private let process: DeviceProcess
    private let pool: any ParallelFor
    private var count = 0
    /// Of the shared area.
    private var byteCount = 0
    private var seconds = 0.0
    /// Who waits for bytes from the device, and where in the area they will be.
    private var readers: [(place: Int, take: (UnsafeRawPointer) -> Void)] = unsafe []

    /// - Parameter pool: says when the work is abandoned.
    init(_ process: DeviceProcess, pool: any ParallelFor) {
        self.process = process
        self.pool = pool
    }

    /// Bytes that `fill` writes go to `offset` in a slot; no more than the area holds.
    mutating func write(
        byteCount: Int, to slot: Int = 0, at offset: Int, fill: (UnsafeMutableRawPointer) -> Void
    ) throws(DeviceError) {
        let place = try addCopy(bored_device_write, byteCount: byteCount, slot, at: offset)
        unsafe fill(process.area + place)
    }

    /// `take` gets bytes of the rows, once the commands so far have run.
    mutating func read(
        byteCount: Int, at offset: Int, take: @escaping (UnsafeRawPointer) -> Void
    ) throws(DeviceError) {
        let place = try addCopy(bored_device_read, byteCount: byteCount, 0, at: offset)
        unsafe readers.append((place, take))
    }

    /// A kernel, for `width` by `height` items at least.
    ///
    /// - Parameters:
    ///   - numbers: as its text in `CDevice/kernels` lists them.
    ///   - together: items of a group.
    ///   - seconds: what it is expected to take.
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

    /// Runs what has gathered.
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
        if count == bored_device_command_count || seconds + more > DeviceSettings.commandSeconds {
            try flush()
        }
        seconds += more
    }

    private mutating func add(_ command: bored_device_command) {
        // `makeRoom` has seen to it that there is a place.
        unsafe process.commands[count] = command
        count += 1
    }
}
