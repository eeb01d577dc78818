import Glibc
public import Platform
public import Presence
public import Primitives

/// The policy for when a node may work for others, and the configuration of its sensors.
public struct PresenceSettings: Sendable {
    public var policy: PresencePolicy
    /// The network interfaces to treat as metered, in addition to cellular modems.
    public var meteredInterfaces: [String]
    /// The path of a file with a vehicle's signals, such as its speed, for idle detection. It is
    /// read again when it changes.
    public var signalFile: String?
    /// A path prefix for the `/proc`, `/sys` and `/dev` files that sensors read, so that tests can
    /// fake them; empty on a real machine.
    public var root: String
    /// The machine's power draw at full load, used if it has no energy counters.
    public var watts: Double?
    /// The number of the node's compute threads, which defines full load when energy use is
    /// estimated.
    public var threadCount = 1
    /// A group whose members may pause the node and query its status, like its owner.
    public var group: UserGroup?
    /// Handles a request on the control socket to join with an invite code, or to leave.
    public var changeSwarm: @Sendable (String) throws -> Void = { _ in }
    /// Answers a request on the control socket for the faults of the API server's private files.
    public var serverFaults: @Sendable () -> String = { "{}" }
    /// The sensor through which idle detection sees other programs' GPU use; nil if the node uses
    /// no GPU.
    public var card: (any GPUSensor)?

    /// The highest CPU or GPU load from other programs, in percent, at which the node still works
    /// for others.
    public var loadPercentMaximum: Int? { policy.foreignLoadPercentMaximum }

    public init(
        policy: PresencePolicy = PresencePolicy(), meteredInterfaces: [String] = [],
        signalFile: String? = nil, root: String = ""
    ) {
        self.policy = policy
        self.meteredInterfaces = meteredInterfaces
        self.signalFile = signalFile
        self.root = root
    }
}

/// Reads all of this machine's sensors and combines them into `Signals` for idle detection.
public struct PresenceSensors: ~Copyable {
    let settings: PresenceSettings
    private let pauseFile: String?
    private let trafficFile: String?
    private let machine: MachineSensors
    private var load: LoadSensor
    private var signalFileStamp: Files.Stamp?
    private var nextSlowLook = Instant.origin
    private var slow = SlowReadings()
    private var processorPercent: Int?
    private var card: GPUReading?
    public private(set) var signals = Signals()
    public private(set) var host = HostReport()
    /// The signals, such as speed and battery level, of the vehicle that the node runs in, read
    /// from the signal file or the control socket.
    public package(set) var vehicle = VehicleSignals()

    /// The idle detection inputs that change slowly: power, temperature, metered connection and
    /// user activity. They are read less often, because some drivers are slow.
    private struct SlowReadings {
        var power = MachineSensors.Power()
        var zone: MachineSensors.Reading<Int>?
        var metered: MachineSensors.Reading<Bool>?
        var userIdle: MachineSensors.Reading<Int>?

        mutating func take(_ host: HostReport, from source: String) {
            func reading<Value>(_ value: Value?) -> MachineSensors.Reading<Value>? {
                value.map { MachineSensors.Reading(value: $0, source: source) }
            }
            power.percent = reading(host.batteryPercent) ?? power.percent
            power.isCharging = reading(host.isPluggedIn) ?? power.isCharging
            power.isFull = reading(host.isBatteryFull) ?? power.isFull
            if let seconds = host.userIdleSeconds, seconds < userIdle?.value ?? .max {
                userIdle = reading(seconds)
            }
        }
    }

    /// Creates the sensors. The two paths are only displayed, as the sources of the pause and the
    /// traffic count that the caller passes to `read`.
    public init(settings: PresenceSettings, pauseFile: String? = nil, trafficFile: String? = nil) {
        self.settings = settings
        self.pauseFile = pauseFile
        self.trafficFile = trafficFile
        machine = MachineSensors(
            root: settings.root, meteredInterfaces: settings.meteredInterfaces)
        load = LoadSensor(root: settings.root)
    }

    /// Reads the machine's load, power, temperature, network and user activity sensors for idle
    /// detection.
    ///
    /// - Parameters:
    ///   - trafficByteCount: the bytes that the node has sent and received today.
    ///   - pause: the owner's pause that is in effect.
    public mutating func read(
        at now: Instant, wall: WallTime, trafficByteCount: UInt64, pause: Pause? = nil
    ) -> Signals {
        if nextSlowLook <= now {
            nextSlowLook = now + SensorSettings.slowSensorInterval
            slow = SlowReadings(
                power: machine.power(), zone: machine.hottestZone(), metered: machine.metered(),
                userIdle: machine.userIdle(wallSeconds: wall.seconds))
            host = HostReport(root: settings.root, at: wall)
            slow.take(host, from: settings.root + HostReport.path)
        }
        readSignalFile()
        (processorPercent, card) = (load.read(at: now), settings.card?.read(at: now))
        signals.foreignLoadPercent = greater(
            greater(processorPercent, card?.usePercent), host.loadPercent)
        signals.userIdleSeconds = slow.userIdle?.value
        signals.batteryPercent = slow.power.percent?.value
        signals.isCharging = slow.power.isCharging?.value
        signals.isBatteryFull = slow.power.isFull?.value
        signals.batteryCelsius = slow.power.celsius?.value
        signals.zoneCelsius = greater(slow.zone?.value, card?.celsius)
        signals.isMetered = slow.metered?.value
        signals.trafficByteCount = trafficByteCount
        signals.minuteOfDay = wall.minuteOfDay
        signals.pause = pause
        vehicle.write(into: &signals)
        return signals
    }

    /// Reads the file of vehicle signals if it has changed; only its end if it is long.
    private mutating func readSignalFile() {
        guard let path = settings.signalFile, let stamp = Files.stamp(path),
            stamp != signalFileStamp
        else { return }
        signalFileStamp = stamp
        let limit = Limits.signalFileByteCount
        let start = max(0, stamp.byteCount - limit)
        guard let file = try? File(path, O_RDONLY | O_NONBLOCK),
            let bytes = try? file.read(at: start, count: limit)
        else { return }
        var lines = bytes.split(separator: 0x0A)[...]
        // The first line is incomplete.
        if start > 0 { lines = lines.dropFirst() }
        for line in lines { SignalLine.read(Array(line), into: &vehicle) }
    }

    // MARK: display

    /// Every input to idle detection, with its value and source formatted for display; `-` stands
    /// for a missing value.
    public var readings: [SignalReading] {
        let fromVehicle = "vehicle"
        func reading(_ name: String, _ value: String?, _ source: String?) -> SignalReading {
            SignalReading(
                name: name, value: value ?? "-", source: value == nil ? "-" : source ?? "-")
        }
        func percent(_ value: Int?) -> String? { value.map { "\($0) %" } }
        func celsius(_ value: Int?) -> String? { value.map { "\($0) C" } }
        func yes(_ value: Bool?) -> String? { value.map { $0 ? "yes" : "no" } }
        let pause: String? =
            switch signals.pause {
            case .untilResumed: "until resumed"
            case .secondsLeft(let seconds): "for \(durationText(seconds: seconds))"
            case nil: "no"
            }
        let ofCard = [
            reading("card's load", percent(card?.usePercent), card?.source),
            reading("card's warmth", celsius(card?.celsius), card?.source),
        ]
        let ofHost = [
            reading("host's load", percent(host.loadPercent), settings.root + HostReport.path),
            reading("host's address", host.address?.description, settings.root + HostReport.path),
        ]
        return [
            reading("foreign load", percent(processorPercent), settings.root + "/proc/stat"),
            reading(
                "user idle", signals.userIdleSeconds.map { durationText(seconds: $0) },
                slow.userIdle?.source),
            reading(
                "battery", percent(signals.batteryPercent),
                vehicle.batteryPercent == nil ? slow.power.percent?.source : fromVehicle),
            reading(
                "charging", yes(signals.isCharging),
                vehicle.isCharging == nil ? slow.power.isCharging?.source : fromVehicle),
            reading(
                "battery full", yes(signals.isBatteryFull),
                vehicle.isCharging == nil ? slow.power.isFull?.source : fromVehicle),
            reading(
                "battery warmth", celsius(signals.batteryCelsius),
                vehicle.batteryCelsius == nil ? slow.power.celsius?.source : fromVehicle),
            reading("hottest zone", celsius(slow.zone?.value), slow.zone?.source),
            reading("metered line", yes(signals.isMetered), slow.metered?.source),
            reading(
                "traffic today", signals.trafficByteCount.map { "\($0) bytes" },
                trafficFile),
            reading("time of day", signals.minuteOfDay.map { Hours.clock($0) }, "local time"),
            reading("moving", yes(signals.isMoving), fromVehicle),
            reading("paused", pause, pauseFile),
            reading(
                "vehicle lines",
                "\(vehicle.takenCount) taken, \(vehicle.unknownCount) unknown, "
                    + "\(vehicle.malformedCount) malformed", settings.signalFile ?? "socket"),
        ] + (settings.card == nil ? [] : ofCard) + (host == HostReport() ? [] : ofHost)
    }
}
