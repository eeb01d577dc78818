public import Primitives

/// Timing constants for port mapping requests.
public enum PortMappingSettings {
    /// The requested lifetime of a mapping. Renewal happens at half the granted lifetime. A longer
    /// one would only delay noticing that a restarted router has lost the mapping.
    public static let life = Interval.hours(1)
    /// The minimum renewal interval, however short the granted lifetime.
    static let shortestRenewal = Interval.seconds(15)
    /// The initial and maximum delay of the exponential backoff when the router does not respond.
    static let firstPause = Interval.minutes(1)
    static let longestPause = Interval.hours(4)
    /// How many other external ports to try if another machine has the requested one.
    static let portChoiceCount = 5
    /// The least time between a request and an early renewal. It doubles while early renewals keep
    /// coming, because peers can prompt them, and starts over after a quiet period.
    static let hurryIntervals = Interval.seconds(10)...Interval.minutes(5)
    static let hurryMemory = Interval.minutes(10)
    /// All clients hear a router's announcement at once, so each waits a random part of this
    /// (RFC 6886 section 3.7).
    static let announcementSpread = Interval.seconds(5)
    /// How long shutdown waits for the mapping to be released.
    static let farewellTime = Interval.seconds(2)
}

/// The port mapping state machine: when to send the next request, which port to ask for, and what
/// the router has granted.
public struct PortMappingPlan: Sendable {
    /// The router's response to a mapping request.
    public enum Answer: Sendable {
        /// The mapping's external address and lifetime. A nil lifetime is permanent.
        case granted(PeerAddress, Interval?)
        /// Another machine on the local network has the port.
        case portTaken
        /// The router refused or did not respond.
        case none
    }

    /// The mapped external address, if any.
    public private(set) var address: PeerAddress?
    /// The external port to request.
    public private(set) var port: UInt16
    public private(set) var nextAsk: Instant
    private var end = Instant.never
    private var lastAsk = Instant.origin
    private var hurryInterval = PortMappingSettings.hurryIntervals.lowerBound
    private var lastHurry = Instant.origin
    private var pause = PortMappingSettings.firstPause
    private var choicesLeft = PortMappingSettings.portChoiceCount
    private var random: SeededRandom

    /// - Parameter port: the local socket's port, which is requested first.
    public init(port: UInt16, seed: UInt64, at now: Instant) {
        self.port = port
        nextAsk = now
        random = SeededRandom(seed: seed)
    }

    /// Records the router's response. Returns false if the mapping is useless and must be released:
    /// a private external address means that the router is behind another NAT.
    @discardableResult
    public mutating func take(_ answer: Answer, at now: Instant) -> Bool {
        lastAsk = now
        switch answer {
        case .granted(let outer, let life):
            guard !outer.isPrivate, !outer.isUnspecified else {
                miss(at: now)
                return false
            }
            (address, port) = (outer, outer.port)
            end = life.map { now + $0 } ?? .never
            pause = PortMappingSettings.firstPause
            choicesLeft = PortMappingSettings.portChoiceCount
            let renewal = min(life ?? PortMappingSettings.life, PortMappingSettings.life) / 2
            nextAsk = now + max(renewal, PortMappingSettings.shortestRenewal)
        case .portTaken where choicesLeft > 0:
            choicesLeft -= 1
            port = UInt16(1_024 + random.below(65_536 - 1_024))
            nextAsk = now
        case .portTaken, .none: miss(at: now)
        }
        return true
    }

    /// Drops the mapping and starts over, because the machine has moved to another network.
    public mutating func move(at now: Instant) {
        address = nil
        pause = PortMappingSettings.firstPause
        nextAsk = now
    }

    /// Stops sending requests until the next network change, because there is no NAT.
    public mutating func rest() {
        address = nil
        nextAsk = .never
    }

    /// Schedules an early renewal, because the router may have lost the mapping.
    public mutating func hurry(at now: Instant) {
        guard nextAsk != .never else { return }
        let intervals = PortMappingSettings.hurryIntervals
        if now > lastHurry + PortMappingSettings.hurryMemory {
            hurryInterval = intervals.lowerBound
        }
        lastHurry = now
        pause = PortMappingSettings.firstPause
        let earliest = max(now, lastAsk + hurryInterval)
        guard earliest < nextAsk else { return }
        nextAsk = earliest
        hurryInterval = min(hurryInterval * 2, intervals.upperBound)
    }

    /// The router has announced a restart or a new address. Renewing repairs either, so the epoch
    /// in the announcement is not needed.
    public mutating func routerAnnounced(at now: Instant) {
        // A router repeats its announcement; one renewal serves all that precede it.
        guard nextAsk > now + PortMappingSettings.announcementSpread else { return }
        hurry(at: now + random.interval(.zero, PortMappingSettings.announcementSpread))
    }

    /// Backs off after a failed request. An existing mapping remains valid until it expires.
    private mutating func miss(at now: Instant) {
        if end <= now { address = nil }
        nextAsk = now + pause
        if address != nil { nextAsk = min(nextAsk, end) }
        pause = min(pause * 2, PortMappingSettings.longestPause)
        choicesLeft = PortMappingSettings.portChoiceCount
    }
}
