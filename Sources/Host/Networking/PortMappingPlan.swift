public import Primitives

/// How often a router is asked for a port.
public enum PortMappingSettings {
    /// How long it shall keep the port open. It is asked again at half of what it grants; longer
    /// times would only keep what a restarted router has forgotten.
    public static let life = Interval.hours(1)
    /// A router that grants less than twice this is asked no more often.
    static let shortestRenewal = Interval.seconds(15)
    /// Where nobody answers: the first pause, which doubles, and the longest.
    static let firstPause = Interval.minutes(1)
    static let longestPause = Interval.hours(4)
    /// Other outer ports that are tried where a neighbour has one.
    static let portChoiceCount = 5
    /// The least time between a request and an early renewal. It doubles while early renewals keep
    /// coming, because peers can prompt them, and starts over after a quiet period.
    static let hurryIntervals = Interval.seconds(10)...Interval.minutes(5)
    static let hurryMemory = Interval.minutes(10)
    /// All clients hear a router's announcement at once, so each waits a random part of this
    /// (RFC 6886 section 3.7).
    static let announcementSpread = Interval.seconds(5)
    /// How long a program that ends waits for its port to be given back.
    static let farewellTime = Interval.seconds(2)
}

/// When a machine's router is asked for a port, and for which one; what it granted.
public struct PortMappingPlan: Sendable {
    public enum Answer: Sendable {
        /// At this outer address, for so long; nil is for good.
        case granted(PeerAddress, Interval?)
        /// Another machine of the same home has the port.
        case portTaken
        /// Silence, or a refusal.
        case none
    }

    /// Where others reach the machine.
    public private(set) var address: PeerAddress?
    /// The outer port to ask for.
    public private(set) var port: UInt16
    public private(set) var nextAsk: Instant
    private var end = Instant.never
    private var lastAsk = Instant.origin
    private var hurryInterval = PortMappingSettings.hurryIntervals.lowerBound
    private var lastHurry = Instant.origin
    private var pause = PortMappingSettings.firstPause
    private var choicesLeft = PortMappingSettings.portChoiceCount
    private var random: SeededRandom

    /// - Parameter port: that of the machine's socket, which is asked for first.
    public init(port: UInt16, seed: UInt64, at now: Instant) {
        self.port = port
        nextAsk = now
        random = SeededRandom(seed: seed)
    }

    /// What came of asking. False where it is of no use and has to be given back: a router whose
    /// own address is private stands behind another one.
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

    /// The machine is in another network: what was granted is no longer its own.
    public mutating func move(at now: Instant) {
        address = nil
        pause = PortMappingSettings.firstPause
        nextAsk = now
    }

    /// There is no router that translates, until the machine moves.
    public mutating func rest() {
        address = nil
        nextAsk = .never
    }

    /// The router may have lost the mapping: renews it early.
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

    /// Nothing was granted. What was before lasts until its end.
    private mutating func miss(at now: Instant) {
        if end <= now { address = nil }
        nextAsk = now + pause
        if address != nil { nextAsk = min(nextAsk, end) }
        pause = min(pause * 2, PortMappingSettings.longestPause)
        choicesLeft = PortMappingSettings.portChoiceCount
    }
}
