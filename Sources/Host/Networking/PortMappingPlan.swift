public import Primitives

/// Timing constants for port mapping requests.
public enum PortMappingSettings {
    /// The lifetime requested for a port mapping on the router. Renewal happens at half the granted
    /// lifetime. A longer one would only delay noticing that a restarted router has lost the
    /// mapping.
    public static let life = Interval.hours(1)
    /// The minimum interval between renewals of a port mapping, however short the lifetime that the
    /// router granted.
    static let shortestRenewal = Interval.seconds(15)
    /// The initial and maximum delay of the exponential backoff when the router does not respond to
    /// port mapping requests.
    static let pauses = Interval.minutes(1)...Interval.hours(4)
    /// How many other external ports to ask the router for if another machine already has a mapping
    /// for the requested one.
    static let portChoiceCount = 5
    /// The least time between a port mapping request and an early renewal of the mapping. It
    /// doubles while early renewals keep coming, because peers can trigger them, and resets after a
    /// quiet period.
    static let hurryIntervals = Interval.seconds(10)...Interval.minutes(5)
    static let hurryMemory = Interval.minutes(10)
    /// The maximum random delay before a port mapping is renewed after the router announces a
    /// restart or a new address. All hosts hear the announcement at once, so they must not all
    /// respond at once (RFC 6886 section 3.7).
    static let announcementSpread = Interval.seconds(5)
    /// How long a node that is shutting down waits for the router to release its port mapping.
    static let farewellTime = Interval.seconds(2)
}

/// The port mapping state machine: when to send the next request, which port to ask for, and what
/// the router has granted.
public struct PortMappingPlan: Sendable {
    /// The router's response to a port mapping request.
    public enum Answer: Sendable {
        /// The router granted a port mapping with this external address and lifetime. A nil
        /// lifetime is permanent.
        case granted(PeerAddress, Interval?)
        /// The router refused a port mapping because another machine on the local network has the
        /// requested external port.
        case portTaken
        /// The router refused the port mapping request or did not respond.
        case none
    }

    /// The external address and port that the router forwards to this node; nil if there is no port
    /// mapping.
    public private(set) var address: PeerAddress?
    /// The external port to ask the router for in the next port mapping request.
    public private(set) var port: UInt16
    public private(set) var nextAsk: Instant
    private var end = Instant.never
    private var lastAsk = Instant.origin
    private var hurryInterval = Backoff(PortMappingSettings.hurryIntervals)
    private var lastHurry = Instant.origin
    private var pause = Backoff(PortMappingSettings.pauses)
    private var choicesLeft = PortMappingSettings.portChoiceCount
    private var random: SeededRandom

    /// Creates the port mapping state machine, with its first request to the router due
    /// immediately.
    ///
    /// - Parameter port: the local socket's port, which is requested first.
    public init(port: UInt16, seed: UInt64, at now: Instant) {
        self.port = port
        nextAsk = now
        random = SeededRandom(seed: seed)
    }

    /// Records the router's response to a port mapping request and schedules the next one. Returns
    /// false if the mapping is useless and must be released: a private external address means that
    /// the router is behind another NAT.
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
            pause.reset()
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

    /// Forgets the port mapping and requests a new one at once, because the machine has moved to
    /// another network.
    public mutating func move(at now: Instant) {
        address = nil
        pause.reset()
        nextAsk = now
    }

    /// Stops sending port mapping requests until the next network change, because the machine is
    /// not behind NAT.
    public mutating func rest() {
        address = nil
        nextAsk = .never
    }

    /// Schedules an early renewal of the port mapping, because the router may have lost it.
    public mutating func hurry(at now: Instant) {
        guard nextAsk != .never else { return }
        if now > lastHurry + PortMappingSettings.hurryMemory { hurryInterval.reset() }
        lastHurry = now
        pause.reset()
        let earliest = max(now, lastAsk + hurryInterval.wait)
        guard earliest < nextAsk else { return }
        nextAsk = earliest
        hurryInterval.next()
    }

    /// Schedules a renewal of the port mapping after the router has announced a restart or a new
    /// address. Renewing repairs either, so the epoch in the announcement is not needed.
    public mutating func routerAnnounced(at now: Instant) {
        // A router repeats its announcement; one renewal serves all that precede it.
        guard nextAsk > now + PortMappingSettings.announcementSpread else { return }
        hurry(at: now + random.interval(.zero, PortMappingSettings.announcementSpread))
    }

    /// Backs off after a failed port mapping request. An existing mapping remains valid until it
    /// expires.
    private mutating func miss(at now: Instant) {
        if end <= now { address = nil }
        nextAsk = now + pause.next()
        if address != nil { nextAsk = min(nextAsk, end) }
        choicesLeft = PortMappingSettings.portChoiceCount
    }
}
