/// The random numbers of NumPy's `default_rng(seed)`, from which a model may derive constants:
/// PCG64 with the XSL RR output (O'Neill 2014), seeded through NumPy's `SeedSequence`.
struct NumPyGenerator {
    private var state: UInt128 = 0
    private let increment: UInt128

    init(seed: UInt32) {
        let words = Self.expand(seed).map { UInt128($0) }
        func number(at start: Int) -> UInt128 {
            words[start] << 64 | words[start + 1] << 96 | words[start + 2] | words[start + 3] << 32
        }
        increment = number(at: 4) << 1 | 1
        _ = next()
        state &+= number(at: 0)
        _ = next()
    }

    /// Draws a number below a bound that exceeds 2^32, as `integers` does (Lemire 2019).
    mutating func below(_ bound: UInt64) -> UInt64 {
        let rejectedCount = (0 &- bound) % bound
        while true {
            let (high, low) = next().multipliedFullWidth(by: bound)
            if low >= rejectedCount { return high }
        }
    }

    private mutating func next() -> UInt64 {
        state = state &* 0x2360_ED05_1FC6_5DA4_4385_DF64_9FCC_F645 &+ increment
        let (folded, count) = (
            UInt64(truncatingIfNeeded: state >> 64 ^ state), UInt64(state >> 122)
        )
        return folded &>> count | folded &<< (0 &- count)
    }

    /// Spreads a seed over a pool of four words, and hashes those into eight.
    private static func expand(_ seed: UInt32) -> [UInt32] {
        var (constant, step): (UInt32, UInt32) = (0x43B0_D7E5, 0x931E_8875)
        func hash(_ word: UInt32) -> UInt32 {
            let mixed = word ^ constant
            constant &*= step
            let product = mixed &* constant
            return product ^ product >> 16
        }
        var pool = [seed, 0, 0, 0].map(hash)
        for source in pool.indices {
            for target in pool.indices where target != source {
                let mixed = 0xCA01_F9DD &* pool[target] &- 0x4973_F715 &* hash(pool[source])
                pool[target] = mixed ^ mixed >> 16
            }
        }
        (constant, step) = (0x8B51_F9DD, 0x58F3_8DED)
        return (pool + pool).map(hash)
    }
}
