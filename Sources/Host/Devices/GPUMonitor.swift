import CDevice
public import Primitives
public import Sensors
import Synchronization

/// Reports the owner's GPU use to idle detection, and makes the device yield compute time and
/// memory to the owner.
///
/// A GPU reports its load but not which program causes it. The load therefore counts only once the
/// device has had no work for a moment, and a device that is always busy is paused periodically.
public final class GPUMonitor: GPUSensor {
    /// The GPU monitor's latest load and memory readings, and when it last adjusted the node's use
    /// of the GPU.
    private struct State {
        /// The process that queries NVML, which can hang like any driver; nil if NVML is
        /// unavailable.
        var process: DeviceProcess?
        /// NVML's latest reading of the NVIDIA GPUs, and when it arrived.
        var nvidia: GPUReading?
        var nvidiaAt = Instant.origin
        /// The last GPU load known to come from other programs alone, without the node's work, and
        /// when it was read.
        var ownerPercent: Int?
        var lookedAt: Instant?
        var readAt = Instant.origin
        var reading: GPUReading?
        /// When the node's GPU memory limit was last adjusted to what the owner's programs need.
        var yieldedAt: Instant?
    }

    private let device: Device
    private let root: String
    private let loadPercentMaximum: Int?
    private let state = Mutex(State())

    /// Starts monitoring the load and memory of the GPU on which the node runs layers.
    ///
    /// - Parameter presence: supplies the location of the sensors and the load threshold.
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
            askNVIDIA(&state, at: now)
            var reading = GPUReading(root: root)
            if let nvidia = state.nvidia { reading = reading.map { $0.merging(nvidia) } ?? nvidia }
            if reading?.loadPercent == nil { (device.isPaused, state.ownerPercent) = (false, nil) }
            state.reading = reading.map { judge($0, &state, at: now) }
            return state.reading
        }
    }

    /// Collects the reply to the previous NVML query, if it has arrived, and sends the next query.
    private func askNVIDIA(_ state: inout State, at now: Instant) {
        do throws(DeviceError) {
            guard let reply = try state.process?.reply(withinMilliseconds: 0) else {
                // A library that hangs must not leave the node resting on an old reading.
                if now.since(state.nvidiaAt) > DeviceSettings.workPatience { state.nvidia = nil }
                return
            }
            var reading = GPUReading(source: "NVML")
            func known(_ value: Int32) -> Int? { value < 0 ? nil : Int(value) }
            reading.loadPercent = known(reply.busy_percent)
            reading.videoPercent = known(reply.video_percent)
            reading.celsius = known(reply.celsius)
            reading.byteCount = Int(clamping: reply.memory_size)
            reading.freeByteCount = min(Int(clamping: reply.free_size), reading.byteCount)
            (state.nvidia, state.nvidiaAt) = (reading, now)
            try state.process?.send(.init(bored_device_sense))
        } catch {
            (state.process, state.nvidia) = (nil, nil)
        }
    }

    /// Returns a GPU sensor reading with the node's own load excluded. Pauses the node's GPU work
    /// if other programs' load is high or is due to be measured.
    private func judge(_ whole: GPUReading, _ state: inout State, at now: Instant) -> GPUReading {
        yieldMemory(whole, &state, at: now)
        guard let load = whole.loadPercent, let most = loadPercentMaximum else { return whole }
        let isQuiet = now.since(device.workedAt) >= DeviceSettings.quietTime
        if isQuiet || state.lookedAt == nil { state.lookedAt = now }
        if isQuiet { state.ownerPercent = load }
        let isLookDue = now.since(state.lookedAt ?? now) >= DeviceSettings.quietInterval
        // Use only the CPU until it is clear whether the load persists.
        device.isPaused = isLookDue || state.ownerPercent ?? 0 > most
        var reading = whole
        reading.loadPercent = state.ownerPercent
        return reading
    }

    /// Keeps GPU memory free for the owner's programs: when less than a sixteenth is free, the node
    /// releases memory until an eighth is.
    private func yieldMemory(_ reading: GPUReading, _ state: inout State, at now: Instant) {
        // Releasing an integrated GPU's memory would free nothing on a discrete GPU.
        guard reading.isIntegrated || !device.description.isIntegrated else { return }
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
