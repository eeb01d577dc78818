internal import Primitives

/// Keeps a node from being aimed at others. A record may name any address, and anybody can make
/// records: so only addresses that make sense from here are called, and silent ones seldom.
struct DialGuard {
    private static let memory = Interval.hours(24)

    /// Whether somebody outside of private networks may have told this node an address.
    private(set) var hasMetStrangers = false
    /// Private networks in which peers were met; of this computer itself, each port by itself.
    private var shared = ExpiringSet<PeerAddress>(limit: Limits.accountCount)
    private var unanswered = RateLimits<PeerAddress>(limit: Limits.accountCount)
    private var repeated = TokenBucket(
        burst: Limits.repeatedCalls.burst, each: Limits.repeatedCalls.interval, at: .origin)

    /// Whether a peer can be at an address, seen from this node's own ones.
    func allows(_ address: PeerAddress, from own: [PeerAddress], at now: Instant) -> Bool {
        guard address.isPrivate, hasMetStrangers else { return !address.isOfNoHost }
        if address.isLoopback { return shared.contains(address, at: now) }
        return shared.contains(Self.network(of: address), at: now)
            || own.contains { $0.prefix == address.prefix }
    }

    /// Whether one more call goes to an address.
    mutating func takeCall(to address: PeerAddress, isFirstTry: Bool, at now: Instant) -> Bool {
        guard !address.isRelayed else { return true }
        let rate =
            address.isPrivate ? Limits.unansweredCallsOfAddress : Limits.unansweredCallsOfNetwork
        return unanswered.take(
            Self.target(address), burst: rate.burst, each: rate.interval, at: now)
            && (isFirstTry || repeated.take(at: now))
    }

    /// A node of this swarm has shown that it receives at an address.
    mutating func answered(at address: PeerAddress, now: Instant) {
        guard !address.isRelayed else { return }
        unanswered.forgive(Self.target(address))
        guard address.isPrivate else { return hasMetStrangers = true }
        shared.insert(
            address.isLoopback ? address : Self.network(of: address), until: now + Self.memory)
    }

    /// This machine is in another network: what was silent may answer now.
    mutating func forgetSilences() { unanswered = RateLimits(limit: Limits.accountCount) }

    private static func target(_ address: PeerAddress) -> PeerAddress {
        address.isPrivate ? address : network(of: address)
    }

    private static func network(of address: PeerAddress) -> PeerAddress {
        PeerAddress(high: address.prefix, low: 0, port: 0)
    }
}
