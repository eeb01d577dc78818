public import Primitives

/// How often a stage claims its work, and how much unsigned work it tolerates.
public struct AccountingSettings: Sendable {
    /// The most tokens that a stage computes for one paying fleet member without a voucher. Beyond
    /// this window, it finishes only the steps that are already under way. It is more than a busy
    /// gateway leaves unsigned when it crashes.
    public var windowTokenCount = 262_144

    /// The tokens after which a stage first claims its work on a request. The distance to each
    /// further claim grows by half, up to the maximum.
    static let claimTokenCounts = (first: 32, most: 1_024)
    /// The longest time that a stage's work on a running request stays unclaimed.
    static let claimInterval = Interval.seconds(10)
    /// How long a client and a stage keep their accounts of an ended request, so that its last
    /// claim and voucher can arrive.
    static let settlementTime = Interval.seconds(10)
    /// A stage forgives a client one unsigned token for this many signed ones, because even an
    /// honest client leaves work unsigned when it crashes.
    static let signedTokensPerForgivenToken = 8

    public init() {}
}

/// Counters of the work that a node has claimed as a stage and signed for as a client.
public struct AccountingCounters: NamedCounters, Hashable {
    public var tokens: UInt64 = 0
    /// Counts a node's work as a stage, and the part that clients signed for, in thousandths of a
    /// unit.
    public var milliunits: UInt64 = 0
    public var confirmedMilliunits: UInt64 = 0
    public var claimsSent: UInt64 = 0
    public var vouchersSigned: UInt64 = 0
    public var signedMilliunits: UInt64 = 0
    /// Counts claims for more work than the client had seen completed.
    public var claimsReduced: UInt64 = 0
    /// Counts requests that a stage ended because their client had stopped signing.
    public var requestsStopped: UInt64 = 0
    /// Counts claims and vouchers that were malformed, badly signed or for an unknown request.
    public var rejected: UInt64 = 0
    public var vouchersDropped: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "tokens": tokens, "milliunits": milliunits, "confirmedMilliunits": confirmedMilliunits,
            "claimsSent": claimsSent, "vouchersSigned": vouchersSigned,
            "signedMilliunits": signedMilliunits, "claimsReduced": claimsReduced,
            "requestsStopped": requestsStopped, "rejected": rejected,
            "vouchersDropped": vouchersDropped,
        ]
    }
}
