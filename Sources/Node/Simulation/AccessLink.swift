internal import Primitives

/// A computer's link to the internet: both directions, with their rates, queues and losses.
struct AccessLink {
    private(set) var up: SimulatedBottleneck
    private(set) var down: SimulatedBottleneck
    let isMobile: Bool

    /// A third of the computers are on mobile networks; the others have fibre, cable, Wi-Fi in
    /// front of cable, or DSL. A computer with a public address is a server on fibre.
    init(isServer: Bool, random: inout SeededRandom) {
        // 10 of 27 behind a router are a third of all, since a tenth has none.
        let draw = isServer ? 26 : random.below(27)
        isMobile = draw < 10
        let (upRate, downRate, queue, jitter, loss) =
            switch draw {
            case ..<10: (10_000, 50_000, 250, 10, 5_000)
            case ..<15: (20_000, 100_000, 250, 4, 2_500)
            case ..<19: (3_000, 16_000, 400, 0, 0)
            case ..<24: (20_000, 100_000, 250, 0, 0)
            default: (200_000, 200_000, 50, 0, 0)
            }
        up = SimulatedBottleneck(
            kilobitsPerSecond: upRate, queue: .milliseconds(queue), jitter: .milliseconds(jitter),
            lossPerMillion: loss, lossBurstLength: 2)
        down = up
        down.bytesPerSecond = downRate * 125
    }

    /// When a datagram has left; nil if it is lost.
    mutating func send(_ byteCount: Int, at now: Instant, random: inout SeededRandom) -> Instant? {
        up.pass(byteCount, at: now, random: &random)
    }

    /// When a datagram has arrived; nil if it is lost.
    mutating func receive(_ byteCount: Int, at now: Instant, random: inout SeededRandom) -> Instant?
    {
        down.pass(byteCount, at: now, random: &random)
    }

    /// Called once a second. A mobile link has a handover of up to 2 s every five minutes, and a
    /// tunnel of 5 to 30 s every half hour.
    ///
    /// - Returns: whether an outage has begun.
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
