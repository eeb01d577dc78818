internal import Primitives

/// Hosts that this node has sent to in the last five to ten minutes. They have a way through its
/// router, so their calls don't show that strangers reach it.
///
/// A node that joins calls hundreds, and a single forgotten one would make it say that it is open.
/// So each host sets a bit: some strangers are taken for acquaintances, never the other way round.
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
