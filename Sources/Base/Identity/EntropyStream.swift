public import Primitives

/// A cryptographic random generator driven by a 32-byte seed, which keeps cores deterministic. A
/// real node takes the seed from the operating system, and the simulator from its own generator.
///
/// Each draw returns `BLAKE2b-256(seed, 1)` and replaces the seed with `BLAKE2b-256(seed, 0)` (fast
/// key erasure), so a later leak of the state does not reveal earlier output.
public struct EntropyStream: Sendable {
    private var seed: Bytes32

    public init(seed: Bytes32) { self.seed = seed }

    public mutating func next32() -> Bytes32 {
        let drawn = Digest.of(Digest(seed), 1, for: .entropy).raw
        seed = Digest.of(Digest(seed), 0, for: .entropy).raw
        return drawn
    }

    public mutating func nextUInt64() -> UInt64 { next32().first }
    public mutating func nextUInt32() -> UInt32 { UInt32(truncatingIfNeeded: next32().first) }
}
