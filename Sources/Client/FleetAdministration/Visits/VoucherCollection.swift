public import Identity
public import MeshNode
import MeshSession
import Platform
public import Primitives
import Runtime
public import Statements
import Wire

/// Fetches the vouchers of a fleet's nodes into its books, and counts them as they are stored.
public struct VoucherCollection {
    public private(set) var counts: ImportCounts
    /// Which nodes have sent all of their vouchers, and which have failed.
    public private(set) var collector = VoucherCollector([])

    /// - Parameter counts: What has already been added to the books from this computer's ledger.
    public init(after counts: ImportCounts) { self.counts = counts }

    /// Asks the nodes that a survey has found until all are done or a signal arrives, and leaves
    /// the fleet.
    ///
    /// - Parameters:
    ///   - isComplete: Whether to fetch the days that earlier runs have collected, too.
    ///   - onForgery: Called for each page with a forged voucher, with the node that sent it.
    public mutating func run(
        on visit: inout FleetVisit, into books: borrowing FleetBooks, signer: any FleetSigner,
        today: CalendarDay, isComplete: Bool, onForgery: (NodeID) -> Void
    ) throws {
        let records = visit.surveyed
        let recordsByID = Dictionary(records.map { ($0.id, $0) }) { $1 }
        collector = VoucherCollector(
            try records.filter { $0.flags.contains(.keepsAccounts) }.map { record in
                let since = try books.firstUncollectedDay(of: record.id, today: today)
                return (record.id, isComplete ? .first : since)
            })
        let permit = CollectionPermit(for: visit.session.loop.node.id, fleet: signer)
        while !visit.session.isInterrupted {
            let due = collector.next(at: SystemClock.now()) { visit.session.loop.node.hasPeer($0) }
            for (peer, position) in due {
                if let record = recordsByID[peer] { visit.dial(record) }
                let query = VoucherQuery(after: position, permit: permit)
                visit.session.loop.with { node, now, outbox in
                    node.send(query, to: peer, at: now, into: &outbox)
                }
            }
            guard !collector.isDone else { break }
            let events = try visit.session.turn(until: collector.nextDeadline)
            for case .vouchersArrived(let page, let peer) in events
            where collector.take(page, from: peer, at: SystemClock.now()) {
                let day = page.status == .last ? today : page.vouchers.last?.tab.day ?? .first
                let added = try books.add(page.vouchers, from: peer, before: day)
                if added.forged > 0 { onForgery(peer) }
                counts += added
            }
        }
        try visit.exchangeVerdicts(signer: signer)
        try visit.session.leave()
    }
}
