internal import Primitives

extension Limits {
    /// The most requests of which a node keeps accounts as a stage, and the most as a client. Ended
    /// requests are dropped early to make room.
    static let requestAccountCount = 2_048
    /// The most stages, including replaced ones, that a client pays for one request.
    static let paidSeatCount = 256
    /// The number of a request's latest steps that its client remembers, for paying a replacement
    /// stage that computes them again.
    static let rememberedStepCount = 64
    /// The most running totals that a node tracks as a stage, and the most as a client. The oldest
    /// is dropped.
    static let tabCount = 16_384
    /// The most vouchers that wait to be written to the ledger. Further ones are dropped, which the
    /// other side's copy makes up for.
    static let unbookedVoucherCount = 4_096
    /// The highest total for which a stage saves the voucher of a member that is not a gateway.
    static let unpaidVoucherMilliunits: UInt64 = 1 << 36
    /// The most vouchers that a client sends again to a stage that has reconnected.
    static let resentVoucherCount = 64
}
