internal import Presence
internal import Primitives
internal import Wire

/// A simulated car's commute, battery and owner. Production idle detection decides when it works.
final class Car {
    enum Whereabouts { case home, road, work }

    private static let batteryWattHours = 60_000.0
    private static let watts = (idle: 8.0, busy: 25.0, driving: 9_000.0, charging: 7_000.0)

    /// The time per layer and token in a large batch.
    let tokenMicroseconds: Int
    private let hasHomeWiFi: Bool
    /// The times of day at which the car leaves home, arrives, leaves work and is back.
    private let trips: [Interval]
    private var charge: Double
    private(set) var detection: PresenceCore
    var whereabouts = Whereabouts.home
    var wattHours = 0.0
    /// The node's traffic when the day's count began.
    var trafficAtMidnight = 0
    var hasViolated = false

    init(_ settings: DaySettings, at timeOfDay: Interval, random: inout SeededRandom) {
        let times = settings.tokenMicroseconds
        tokenMicroseconds = times.lowerBound + random.below(times.count)
        hasHomeWiFi = random.below(5) > 0
        let leaves = Interval.minutes(390) + .seconds(random.below(3_600) + random.below(3_600))
        let drive = random.interval(.minutes(15), .minutes(45))
        let returns = leaves + drive + random.interval(.hours(8), .hours(10))
        let commutes = random.below(4) > 0 && !settings.isLab
        trips = commutes ? [leaves, leaves + drive, returns, returns + drive] : []
        charge = Double(70 + random.below(31))
        var policy = PresencePolicy()
        policy.mode = settings.isLab ? .always : .auto
        (policy.runsOnBattery, policy.batteryPercentMinimum) = (true, 50 + random.below(31))
        policy.runsOnMeteredLine = random.below(2) == 0
        let allowance: Double? = settings.isLab ? nil : [5, 20, nil][random.below(3)]
        policy.dailyByteLimit = allowance.map { UInt64($0 * 0x1p30) }
        detection = PresenceCore(policy: policy, at: .origin)
        whereabouts = whereabouts(at: timeOfDay)
        // The hours before the simulation count as worked, up to where work would have ended.
        let tokenCount = Int(timeOfDay.microseconds) / tokenMicroseconds / settings.model.layerCount
        let spent = Int(clamping: policy.dailyByteLimit ?? .max) - 120 << 20
        trafficAtMidnight = -min(tokenCount * settings.bytesPerToken, spent)
    }

    var isOnMobile: Bool { whereabouts != .home || !hasHomeWiFi }
    var isIdle: Bool { detection.presence == .idle }

    func whereabouts(at timeOfDay: Interval) -> Whereabouts {
        [.home, .road, .work, .road, .home][trips.count { $0 <= timeOfDay }]
    }

    /// Lets a second pass, and reads the sensors. Returns whether the node has to be told.
    func passSecond(isComputing: Bool, byteCount: Int, at now: Instant) -> Bool {
        let own = isComputing ? Self.watts.busy : Self.watts.idle
        if whereabouts != .road { wattHours += own / 3_600 }
        let gain =
            switch whereabouts {
            case .home: Self.watts.charging
            case .road: -Self.watts.driving
            case .work: -own
            }
        charge = min(100, charge + gain / 36 / Self.batteryWattHours)
        let today = UInt64(byteCount - trafficAtMidnight)
        if today > detection.policy.dailyByteLimit ?? .max { hasViolated = true }
        if isComputing, !isIdle, now.since(detection.since) > .seconds(2) { hasViolated = true }
        var signals = Signals()
        (signals.isMoving, signals.isCharging) = (whereabouts == .road, whereabouts == .home)
        (signals.batteryPercent, signals.isMetered) = (Int(charge), isOnMobile)
        signals.trafficByteCount = today
        let wasSpared = detection.isLineSpared
        return detection.observe(signals, at: now) || detection.isLineSpared != wasSpared
    }
}
