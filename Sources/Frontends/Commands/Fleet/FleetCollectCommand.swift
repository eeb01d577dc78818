import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Statements
import Store
import Wire

/// `bored fleet collect`: fetches the vouchers of all reachable nodes into the fleet's books.
enum FleetCollectCommand: Command {
    static let specification = CommandSpecification(
        "fleet collect", "fetch the vouchers of the fleet's nodes",
        options: [.init("all", .flag, "also fetch the days that earlier runs have collected")]
            + Admission.ways,
        notes: [
            "It also reads the ledger and the customers of this data directory. For a gateway "
                + "elsewhere, use bored fleet export and bored fleet import.",
            "exit codes: 0 a node responded, 1 none did, or one sent a forged voucher.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster()
            let books = try directory.books(of: roster)
            var counts = try books.addOwn(
                in: directory.path, seconds: SystemClock.wallSeconds(),
                isComplete: settings.flag("all"))
            var collector = VoucherCollector([])
            // The vouchers that have been stored are reported even if the rest fails.
            defer { show(counts, collector, settings) }
            var session = try FleetVisit(to: roster, from: directory, settings, looksAround: true)
                .survey()
            let today = CalendarDay(unixSeconds: SystemClock.wallSeconds())
            let records = session.loop.node.knownStates.map(\.record)
            collector = VoucherCollector(
                try records.filter { $0.flags.contains(.keepsAccounts) }.map { record in
                    let since = try books.firstUncollectedDay(of: record.id, today: today)
                    return (record.id, settings.flag("all") ? .first : since)
                })
            try fetch(with: &collector, &session, signer: roster.signer) { page, node in
                let day = page.status == .last ? today : page.vouchers.last?.tab.day ?? .first
                let added = try books.add(page.vouchers, from: node, before: day)
                if added.forged > 0 { Console.note("(Node \(node.short) sent forged vouchers.)") }
                counts += added
            }
            try session.leave()
            return counts.forged == 0 && collector.isDone ? 0 : 1
        }
    }

    /// Asks a fleet's nodes for their vouchers, and passes each page to `store`, until all nodes
    /// are done or a signal arrives.
    private static func fetch(
        with collector: inout VoucherCollector, _ session: inout MeshSession,
        signer: any FleetSigner,
        store: (VoucherPage, NodeID) throws -> Void
    ) throws {
        let permit = CollectionPermit(for: session.loop.node.id, fleet: signer)
        while !session.isInterrupted {
            let due = collector.next(at: SystemClock.now()) { session.loop.node.hasPeer($0) }
            for (peer, position) in due {
                let query = VoucherQuery(after: position, permit: permit)
                session.loop.with { node, now, outbox in
                    node.send(query, to: peer, at: now, into: &outbox)
                }
            }
            guard !collector.isDone else { return }
            let events = try session.turn(until: collector.nextDeadline)
            for case .vouchersArrived(let page, let peer) in events
            where collector.take(page, from: peer, at: SystemClock.now()) {
                try store(page, peer)
            }
        }
    }

    private static func show(
        _ counts: ImportCounts, _ collector: VoucherCollector, _ settings: Settings
    ) {
        var line = counts.json
        line.add("nodes", collector.completeCount)
        line.add("failed", collector.failed.map(\.description))
        let sentence = "Collected from \(counted(collector.completeCount, "node")). "
        Console.line(settings.wantsJSON ? line.text : sentence + counts.sentence)
        guard !collector.failed.isEmpty else { return }
        let shown = collector.failed.prefix(5).map(\.short).joined(separator: ", ")
        Console.note(
            "(\(counted(collector.failed.count, "node")) did not send all vouchers: \(shown)"
                + "\(collector.failed.count > 5 ? " and others" : ""). Collect again later.)")
    }
}
