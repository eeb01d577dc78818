internal import Primitives

/// The hosts that this node has sent to in the last five to ten minutes. The NAT lets them in, so
/// their handshakes do not prove that this node is publicly reachable.
///
/// A joining node dials hundreds of hosts, and forgetting just one could make it claim to be
/// reachable. This is therefore a one-hash Bloom filter, with false positives but no false
/// negatives.
struct DialedHosts {
    private static let period = Interval.minutes(5)
    private static let empty = [UInt64](repeating: 0, count: 128)

    private var young = empty
    private var old = empty
    private var youngSince = Instant.origin

    mutating func insert(_ address: PeerAddress, at now: Instant) {
        age(at: now)
        let (word, bit) = Self.place(of: address)
        young[word] |= bit
    }

    mutating func contains(_ address: PeerAddress, at now: Instant) -> Bool {
        age(at: now)
        let (word, bit) = Self.place(of: address)
        return (young[word] | old[word]) & bit != 0
    }

    private mutating func age(at now: Instant) {
        let age = now.since(youngSince)
        guard age >= Self.period else { return }
        (old, young, youngSince) = (age < Self.period * 2 ? young : Self.empty, Self.empty, now)
    }

    private static func place(of address: PeerAddress) -> (word: Int, bit: UInt64) {
        var hash = SeededRandom(seed: address.high ^ address.low)
        return (hash.below(empty.count), 1 << UInt64(hash.below(64)))
    }
}
