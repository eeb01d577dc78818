/// The work that a node has done as a stage for other nodes in some period.
public struct WorkTally: Hashable, Sendable {
    public var requestCount: UInt64 = 0
    public var tokenCount: UInt64 = 0
    /// All work that a stage has done, in thousandths of a unit, whether signed for or not.
    public var milliunits: UInt64 = 0
    /// The work of a stage that its clients have signed for, in thousandths of a unit.
    public var confirmedMilliunits: UInt64 = 0

    public init() {}

    public static func += (sum: inout WorkTally, other: WorkTally) {
        sum.requestCount += other.requestCount
        sum.tokenCount += other.tokenCount
        sum.milliunits += other.milliunits
        sum.confirmedMilliunits += other.confirmedMilliunits
    }
}

/// What a node has to add to its ledger since its driver last asked.
public struct Bookings: Hashable, Sendable {
    public var work = WorkTally()
    /// The newest verified voucher of each tab that a fleet member has been paid on or has paid on.
    /// Empty outside a fleet, where a ledger holds no record of who asked.
    public var vouchers: [Voucher] = []

    public init() {}

    public var isEmpty: Bool { work == WorkTally() && vouchers.isEmpty }
}
