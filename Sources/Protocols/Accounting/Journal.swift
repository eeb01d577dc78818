public import Identity
public import Primitives
public import Wire

/// The state that a node's accounts as a stage and as a client share: its identity, its fleet's
/// terms, and what has yet to be written to its ledger.
public struct Journal: Sendable {
    let keys: NodeKeys
    /// The keys that sign a node's vouchers and whose ID its work is credited to: its fleet
    /// member's, or else its own.
    let member: NodeKeys
    let swarm: SwarmKey
    private let isInFleet: Bool
    /// What the node's fleet pays for work, or nil if nobody pays.
    public var terms: PaymentTerms?
    public var today = CalendarDay.first
    public internal(set) var counters = AccountingCounters()
    private var work = WorkTally()
    private var vouchers = OrderedTable<Digest, Voucher>()

    /// - Parameter member: The keys of the node's fleet member, or nil outside a fleet.
    public init(keys: NodeKeys, member: NodeKeys?, swarm: SwarmKey) {
        (self.keys, self.member, self.swarm) = (keys, member ?? keys, swarm)
        isInFleet = member != nil
    }

    /// Whether a node has nothing to add to its ledger.
    public var isEmpty: Bool { work == WorkTally() && vouchers.isEmpty }

    /// Removes and returns what a node has to add to its ledger.
    public mutating func take() -> Bookings {
        var bookings = Bookings()
        (bookings.work, bookings.vouchers) = (work, vouchers.values)
        (work, vouchers) = (WorkTally(), OrderedTable())
        return bookings
    }

    /// Whether the fleet pays for the vouchers that a member signs today.
    func isGateway(_ member: NodeID) -> Bool { terms?.rate(of: member, on: today) != nil }

    /// Whether the fleet pays for the vouchers that this node signs today.
    public var isPaying: Bool { isGateway(member.id) }

    mutating func add(_ tally: WorkTally) {
        work += tally
        counters.tokens += tally.tokenCount
        counters.milliunits += tally.milliunits
        counters.confirmedMilliunits += tally.confirmedMilliunits
    }

    /// Queues a voucher for the ledger if it can be worth money. Others would only record who
    /// asked.
    mutating func keep(_ voucher: Voucher) {
        // A fleet's policy may arrive later than a gateway's first vouchers.
        guard isInFleet || terms != nil else { return }
        let id = voucher.tabID
        guard vouchers.contains(id) || vouchers.count < Limits.unbookedVoucherCount else {
            counters.vouchersDropped += 1
            return
        }
        if voucher.milliunits > vouchers[id]?.milliunits ?? 0 { vouchers[id] = voucher }
    }
}
