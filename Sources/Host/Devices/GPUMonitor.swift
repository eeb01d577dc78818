import CDevice
public import Primitives
public import Sensors
import Synchronization

/// Tells a node's presence what its owner does with the graphics cards, and takes the device out of
/// their way.
///
/// A card tells how busy it is, and not for whom. So its load counts only while the device has had
/// no work for a moment, and one that works all the time is made to pause now and then.
public final class GPUMonitor: GPUSensor {
    private struct State {
        /// Asks NVIDIA's library, which can hang as any driver; nil where there is none.
        var process: DeviceProcess?
        var nvidia: GPUReading?
        /// The last load that was surely the owner's, and when it was read.
        var ownerPercent: Int?
        var lookedAt: Instant?
        var readAt = Instant.origin
        var reading: GPUReading?
        /// When the device's memory was last fitted to what the owner needs.
        var yieldedAt: Instant?
    }

    private let device: Device
    private let root: String
    private let loadPercentMaximum: Int?
    private let state = Mutex(State())

    /// - Parameter presence: where the sensors are, and which load is too much.
    public init(_ device: Device, presence: PresenceSettings) {
        self.device = device
        root = presence.root
        loadPercentMaximum = presence.loadPercentMaximum
        state.withLock { state in
            state.process = try? DeviceProcess(program: device.description.program, number: 0)
            try? state.process?.send(.init(bored_device_sense))
        }
    }

    public func read(at now: Instant) -> GPUReading? {
        state.withLock { state in
            guard now >= state.readAt + DeviceSettings.sensorInterval else { return state.reading }
            state.readAt = now
            askNVIDIA(&state)
            var reading = GPUReading(root: root)
            if let nvidia = state.nvidia { reading = reading.map { $0.merging(nvidia) } ?? nvidia }
            if reading?.loadPercent == nil { (device.isPaused, state.ownerPercent) = (false, nil) }
            state.reading = reading.map { judge($0, &state, at: now) }
            return state.reading
        }
    }

    /// Takes the answer to the last question, if it has come, and asks again.
    private func askNVIDIA(_ state: inout State) {
        do throws(DeviceError) {
            guard let reply = try state.process?.reply(withinMilliseconds: 0) else { return }
            var reading = GPUReading(source: "NVML")
            func known(_ value: Int32) -> Int? { value < 0 ? nil : Int(value) }
            reading.loadPercent = known(reply.busy_percent)
            reading.videoPercent = known(reply.video_percent)
            reading.celsius = known(reply.celsius)
            reading.byteCount = Int(clamping: reply.memory_size)
            reading.freeByteCount = Int(clamping: reply.free_size)
            state.nvidia = reading
            try state.process?.send(.init(bored_device_sense))
        } catch {
            (state.process, state.nvidia) = (nil, nil)
        }
    }

    /// The reading without the device's own load.
    private func judge(_ whole: GPUReading, _ state: inout State, at now: Instant) -> GPUReading {
        yieldMemory(whole, &state, at: now)
        guard let load = whole.loadPercent, let most = loadPercentMaximum else { return whole }
        let isQuiet = now.since(device.workedAt) >= DeviceSettings.quietTime
        if isQuiet || state.lookedAt == nil { state.lookedAt = now }
        if isQuiet { state.ownerPercent = load }
        let isLookDue = now.since(state.lookedAt ?? now) >= DeviceSettings.quietInterval
        // Until it is clear whether the load lasts, the processor goes on alone.
        device.isPaused = isLookDue || state.ownerPercent ?? 0 > most
        var reading = whole
        reading.loadPercent = state.ownerPercent
        return reading
    }

    /// A sixteenth of the card stays free: where it is less, the device makes it an eighth.
    private func yieldMemory(_ reading: GPUReading, _ state: inout State, at now: Instant) {
        let (whole, free) = (reading.byteCount, reading.freeByteCount)
        let waited = now.since(state.yieldedAt ?? .origin)
        if free < whole / 16, waited >= DeviceSettings.quietTime {
            state.yieldedAt = now
            device.limitMemory(to: device.byteCount - (whole / 8 - free))
        } else if state.yieldedAt != nil, free > whole / 4, waited >= DeviceSettings.yieldTime {
            state.yieldedAt = now
            device.limitMemory(to: device.byteCount + (free - whole / 8))
        }
    }
}
