/// A deterministic pseudorandom generator: SplitMix64 (Steele, Lea, Flood 2014).
///
/// Cores make every random decision with one of these, so a seed reproduces a run. It is not
/// suitable for cryptographic keys, whose entropy the driver supplies.
public struct SeededRandom: RandomNumberGenerator, Sendable {
    private var state: UInt64

    public init(seed: UInt64) { state = seed }

    public mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    /// Returns a pseudorandom integer in `0..<bound`; `bound` must be positive.
    public mutating func below(_ bound: Int) -> Int {
        precondition(bound > 0)
        return Int(next().multipliedFullWidth(by: UInt64(bound)).high)
    }

    /// Returns true with a probability of `perMillion` in a million.
    public mutating func chance(perMillion: Int) -> Bool { below(1_000_000) < perMillion }

    /// Returns a random duration, drawn uniformly from `lowest ... highest`.
    public mutating func interval(_ lowest: Interval, _ highest: Interval) -> Interval {
        guard highest > lowest else { return lowest }
        let span = highest.nanoseconds - lowest.nanoseconds
        return Interval(
            nanoseconds: lowest.nanoseconds + next().multipliedFullWidth(by: span &+ 1).high)
    }

    /// Adds up to ±10% of jitter to `interval`, so that the timers of different nodes drift apart.
    public mutating func jittered(_ interval: Interval) -> Interval {
        let tenth = interval / 10
        return self.interval(interval - tenth, interval + tenth)
    }

    /// Returns a child generator whose sequence does not depend on how often other generators are
    /// used.
    public mutating func split() -> SeededRandom { SeededRandom(seed: next()) }
}
