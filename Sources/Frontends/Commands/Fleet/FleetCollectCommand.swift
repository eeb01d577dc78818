import FleetAdministration
import Identity
import JSON
import MeshNode
import Platform
import Primitives
import Statements
import Store

/// `bored fleet collect`: fetches the vouchers of all reachable nodes into the fleet's books.
enum FleetCollectCommand: Command {
    static let specification = CommandSpecification(
        "fleet collect", "fetch the vouchers of the fleet's nodes",
        options: [.init(.all, .flag, "also fetch the days that earlier runs have collected")]
            + Admission.ways,
        notes: [
            "It also reads the ledger and the customers of this data directory. For a gateway "
                + "elsewhere, use bored fleet export and bored fleet import.",
            "exit codes: 0 a node responded, 1 none did, or one sent a forged voucher.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            let books = try directory.books(of: roster)
            let isComplete = settings.flag(.all)
            var collection = VoucherCollection(
                after: try books.addOwn(
                    in: directory.path, seconds: SystemClock.wallSeconds(), isComplete: isComplete))
            // The vouchers that have been stored are reported even if the rest fails.
            defer { show(collection, settings) }
            var visit = try FleetAccess(to: roster, from: directory, settings, looksAround: true)
                .survey()
            try collection.run(
                on: &visit, into: books, signer: roster.signer,
                today: CalendarDay(unixSeconds: SystemClock.wallSeconds()), isComplete: isComplete
            ) { Console.note("(Node \($0.short) sent forged vouchers.)") }
            try directory.verifyAccusations(of: roster, settings)
            return collection.counts.forged == 0 && collection.collector.isDone ? 0 : 1
        }
    }

    private static func show(_ collection: VoucherCollection, _ settings: Settings) {
        let (counts, collector) = (collection.counts, collection.collector)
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
