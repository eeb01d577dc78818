internal import Primitives

/// Prevents a node from being used to flood or scan third parties. Anyone can create a node record
/// with any address, so only addresses that are plausible from this node's network are dialed, and
/// those that do not answer are rate limited.
struct DialGuard {
    private static let memory = Interval.hours(24)

    /// Whether a peer on a public address has ever answered. From then on, private addresses in
    /// node records may come from outsiders, and are dialed only if plausible.
    private(set) var hasMetStrangers = false
    /// The private networks in which peers have answered, and which may therefore be dialed.
    /// Loopback is tracked per port.
    private var shared = ExpiringSet<PeerAddress>(limit: Limits.accountCount)
    private var unanswered = RateLimits<PeerAddress>(limit: Limits.accountCount)
    private var repeated = TokenBucket(
        burst: Limits.repeatedCalls.burst, each: Limits.repeatedCalls.interval, at: .origin)

    /// Whether an address that a peer advertises is plausible enough to dial, given this node's own
    /// addresses.
    func allows(_ address: PeerAddress, from own: [PeerAddress], at now: Instant) -> Bool {
        guard address.isPrivate, hasMetStrangers else { return !address.isOfNoHost }
        if address.isLoopback { return shared.contains(address, at: now) }
        return shared.contains(Self.network(of: address), at: now)
            || own.contains { $0.prefix == address.prefix }
    }

    /// Charges one attempt to dial an address to the rate limits for unanswered dials. Returns
    /// whether the attempt may be sent.
    mutating func takeCall(to address: PeerAddress, isFirstTry: Bool, at now: Instant) -> Bool {
        guard !address.isRelayed else { return true }
        let rate =
            address.isPrivate ? Limits.unansweredCallsOfAddress : Limits.unansweredCallsOfNetwork
        return unanswered.take(
            Self.target(address), burst: rate.burst, each: rate.interval, at: now)
            && (isFirstTry || repeated.take(at: now))
    }

    /// Records that a node of this swarm has proven that it receives at an address, which resets
    /// the rate limit on dialing that address.
    mutating func answered(at address: PeerAddress, now: Instant) {
        guard !address.isRelayed else { return }
        unanswered.forgive(Self.target(address))
        guard address.isPrivate else { return hasMetStrangers = true }
        shared.insert(
            address.isLoopback ? address : Self.network(of: address), until: now + Self.memory)
    }

    /// Resets the rate limits on dialing unresponsive addresses after this machine's network
    /// changed, since they may answer now.
    mutating func forgetSilences() { unanswered = RateLimits(limit: Limits.accountCount) }

    private static func target(_ address: PeerAddress) -> PeerAddress {
        address.isPrivate ? address : network(of: address)
    }

    private static func network(of address: PeerAddress) -> PeerAddress {
        PeerAddress(high: address.prefix, low: 0, port: 0)
    }
}
