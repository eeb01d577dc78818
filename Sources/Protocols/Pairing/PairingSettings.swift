public import Primitives

/// The lifetimes, timeouts and rates of pairing.
public enum PairingSettings {
    public static let offerMinutes = 10
    public static let offerLifetime = Interval.minutes(offerMinutes)
    /// The most seconds for which a long code that nobody sees is listed. It outlasts the offer, so
    /// that a computer that pairs at the last moment can still restart its node and join.
    public static let hiddenCodeSeconds = UInt64(offerMinutes + 5) * 60
    /// How often a joiner repeats a packet.
    static let repeatInterval = Interval.milliseconds(250)
    /// How long a joiner waits for a first response, and then for a second computer's.
    static let requestTime = Interval.seconds(3)
    static let gatherTime = Interval.seconds(1)
    /// How long a joiner waits for the response to its proof. It is long, because the code may be
    /// used up by then.
    static let proofTime = Interval.seconds(15)
    /// An inviter responds to 100 packets per second, each of which may cost two multiplications.
    static let responseInterval = Interval.milliseconds(10)
    static let responseBurstCount = 100
}

extension Limits {
    /// The most offers that a node holds. One that has ended makes way for a new one, and if all
    /// are open, the new one is refused.
    public static let pairingOfferCount = 16
    /// The number of wrong guesses that ends an offer.
    public static let pairingGuessCount = 3
    /// The most bytes that an offer hands over, so that they fit in a datagram. More are refused.
    public static let pairingPayloadByteCount = 1_100
    /// The most addresses that a joiner asks. Further ones are left out.
    public static let pairingCandidateCount = 256
}
