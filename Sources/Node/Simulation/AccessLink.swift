internal import Primitives

/// A simulated computer's internet connection, with a rate, a queue and packet loss in each
/// direction.
struct AccessLink {
    enum Kind { case mobile, wifi, dsl, cable, fiber }

    private(set) var up: SimulatedBottleneck
    private(set) var down: SimulatedBottleneck
    let isMobile: Bool

    /// Creates a simulated internet connection of a random type. A third of all computers are on
    /// mobile networks, and the rest use fiber, cable, Wi-Fi over cable, or DSL. A computer with a
    /// public address is a server on fiber.
    init(isServer: Bool, random: inout SeededRandom) {
        // Nine in ten computers are behind a router, so 10 of 27 here is a third of the total.
        let draw = isServer ? 26 : random.below(27)
        let kind: Kind =
            switch draw {
            case ..<10: .mobile
            case ..<15: .wifi
            case ..<19: .dsl
            case ..<24: .cable
            default: .fiber
            }
        self.init(kind)
    }

    init(_ kind: Kind) {
        isMobile = kind == .mobile
        let (upRate, downRate, queue, jitter, loss) =
            switch kind {
            case .mobile: (10_000, 50_000, 250, 10, 5_000)
            case .wifi: (20_000, 100_000, 250, 4, 2_500)
            case .dsl: (3_000, 16_000, 400, 0, 0)
            case .cable: (20_000, 100_000, 250, 0, 0)
            case .fiber: (200_000, 200_000, 50, 0, 0)
            }
        up = SimulatedBottleneck(
            kilobitsPerSecond: upRate, queue: .milliseconds(queue), jitter: .milliseconds(jitter),
            lossPerMillion: loss, lossBurstLength: 2)
        down = up
        down.bytesPerSecond = downRate * 125
    }

    /// Returns the time at which an outgoing datagram has passed a simulated computer's uplink, or
    /// nil if it is dropped.
    mutating func send(_ byteCount: Int, at now: Instant, random: inout SeededRandom) -> Instant? {
        up.pass(byteCount, at: now, random: &random)
    }

    /// Returns the time at which an incoming datagram has passed a simulated computer's downlink,
    /// or nil if it is dropped.
    mutating func receive(_ byteCount: Int, at now: Instant, random: inout SeededRandom) -> Instant?
    {
        down.pass(byteCount, at: now, random: &random)
    }

    /// Starts outages of a simulated internet connection at random; call it once per second. On
    /// average, a mobile link has a handover of up to 2 s every five minutes, and passes through a
    /// tunnel for 5 to 30 s every half hour.
    ///
    /// - Returns: Whether an outage has started.
    mutating func drawOutage(at now: Instant, random: inout SeededRandom) -> Bool {
        guard isMobile, up.downUntil <= now else { return false }
        switch random.below(1_800) {
        case 0: up.downUntil = now + random.interval(.seconds(5), .seconds(30))
        case 1...6: up.downUntil = now + random.interval(.milliseconds(200), .seconds(2))
        default: return false
        }
        down.downUntil = up.downUntil
        return true
    }
}
