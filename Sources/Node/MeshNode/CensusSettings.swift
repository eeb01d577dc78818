public import Primitives

/// What a census may cost, and how much it looks at.
public struct CensusSettings: Sendable {
    /// Places in the key space around which nodes are looked for; a power of two.
    public var placeCount = 32
    /// Lookups at once.
    public var lookupCount = 12
    /// Bytes, sent and received, after which no further place is looked at, no further block of
    /// layers searched, and no further holder met.
    public var placesByteCount = 1_900_000
    public var searchByteCount = 2_400_000
    public var meetingByteCount = 2_750_000
    /// When lookups of places end, searches for holders begin no more, and all ends.
    public var placesTime = Interval.seconds(16)
    public var searchTime = Interval.seconds(22)
    public var time = Interval.seconds(28)
    /// How long an answer is waited for: longer than a handshake tries.
    public var answerTime = Interval.seconds(4)
    /// Questions sent at once.
    public var questionCount = 32
    /// Holders of a layer that are enough: more are not looked for.
    public var holderGoal = 4
    /// Models whose holders are looked for: those that most nodes have.
    public var modelCount = 8

    public init() {}
}
