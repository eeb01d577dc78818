internal import Primitives

/// Prevents a node from being used to flood or scan third parties. Anyone can create a record with
/// any address, so only addresses that are plausible from here are dialed, and silent ones are rate
/// limited.
struct DialGuard {
    private static let memory = Interval.hours(24)

    /// Whether a peer on a public address has answered, so that addresses may come from outsiders.
    private(set) var hasMetStrangers = false
    /// The private networks in which peers have answered. Loopback is tracked per port.
    private var shared = ExpiringSet<PeerAddress>(limit: Limits.accountCount)
    private var unanswered = RateLimits<PeerAddress>(limit: Limits.accountCount)
    private var repeated = TokenBucket(
        burst: Limits.repeatedCalls.burst, each: Limits.repeatedCalls.interval, at: .origin)

    /// Whether an address is plausible for a peer, given this node's own addresses.
    func allows(_ address: PeerAddress, from own: [PeerAddress], at now: Instant) -> Bool {
        guard address.isPrivate, hasMetStrangers else { return !address.isOfNoHost }
        if address.isLoopback { return shared.contains(address, at: now) }
        return shared.contains(Self.network(of: address), at: now)
            || own.contains { $0.prefix == address.prefix }
    }

    /// Charges one dial attempt to the rate limits. Returns whether it may be sent.
    mutating func takeCall(to address: PeerAddress, isFirstTry: Bool, at now: Instant) -> Bool {
        guard !address.isRelayed else { return true }
        let rate =
            address.isPrivate ? Limits.unansweredCallsOfAddress : Limits.unansweredCallsOfNetwork
        return unanswered.take(
            Self.target(address), burst: rate.burst, each: rate.interval, at: now)
            && (isFirstTry || repeated.take(at: now))
    }

    /// Records that a node of this swarm has proven that it receives at an address.
    mutating func answered(at address: PeerAddress, now: Instant) {
        guard !address.isRelayed else { return }
        unanswered.forgive(Self.target(address))
        guard address.isPrivate else { return hasMetStrangers = true }
        shared.insert(
            address.isLoopback ? address : Self.network(of: address), until: now + Self.memory)
    }

    /// Resets the limits after a network change, since silent addresses may answer now.
    mutating func forgetSilences() { unanswered = RateLimits(limit: Limits.accountCount) }

    private static func target(_ address: PeerAddress) -> PeerAddress {
        address.isPrivate ? address : network(of: address)
    }

    private static func network(of address: PeerAddress) -> PeerAddress {
        PeerAddress(high: address.prefix, low: 0, port: 0)
    }
}
