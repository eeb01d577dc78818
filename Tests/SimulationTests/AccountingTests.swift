import Glibc
import Identity
import Primitives
import Simulation
import TestFigures
import Testing
import Wire

/// Simulates swarms in which two gateways send requests and pay the stages.
@Suite(.slow) struct AccountingTests {
    /// Four seeds, or as many as `BORED_SEEDS` says.
    private static let seeds =
        1...(unsafe getenv("BORED_SEEDS").flatMap { unsafe UInt64(String(cString: $0)) } ?? 4)

    private func settings(seed: UInt64, isCalm: Bool) -> WorldSettings {
        var settings = WorldSettings(nodeCount: 10, seed: seed)
        (settings.isCalm, settings.roughFor) = (isCalm, .seconds(30))
        if !isCalm { settings.stageLossInterval = .seconds(5) }
        return settings
    }

    /// The work that a node has vouchers for, whether or not the operator pays them.
    private func signed(for id: NodeID, in report: AccountsReport) -> UInt64 {
        report.vouchers.reduce(0) { $0 + ($1.tab.payee == id ? $1.milliunits : 0) }
    }

    private func confirmedShare(_ report: AccountsReport) -> Double {
        let done = report.nodes.reduce(0) { $0 + $1.work.milliunits }
        #expect(done > 100_000 && report.world.verdict == .converged)
        for (id, work) in report.nodes {
            #expect(
                (work.confirmedMilliunits...work.milliunits).contains(signed(for: id, in: report)))
        }
        return Double(report.nodes.reduce(0) { $0 + $1.work.confirmedMilliunits }) / Double(done)
    }

    @Test(arguments: seeds) func `honest work is confirmed when all is calm`(seed: UInt64) {
        let report = World.accounts(
            settings(seed: seed, isCalm: true), clientCount: 2, gatewayCount: 2)
        let share = confirmedShare(report)
        show("seed \(seed), calm: \(share) of the work is confirmed")
        #expect(share >= 0.99)
    }

    @Test(arguments: seeds)
    func `most work is confirmed despite crashes and partitions, and never more than was done`(
        seed: UInt64
    ) {
        let report = World.accounts(
            settings(seed: seed, isCalm: false), clientCount: 2, gatewayCount: 2)
        let share = confirmedShare(report)
        show("seed \(seed), faults: \(share) of the work is confirmed")
        #expect(share >= 0.8)
    }

    @Test(arguments: seeds) func `a stage that overclaims gets no more than its steps`(seed: UInt64)
    {
        var settings = settings(seed: seed, isCalm: false)
        // Only a stage knows of a hit in its prefix cache, so it could claim the full price.
        settings.allowsPrefixCache = false
        let report = World.accounts(settings, clientCount: 2, gatewayCount: 2) {
            $0 >= 2 && $0 % 2 == 0 ? .overclaiming : .honest
        }
        let cheats = report.nodes.enumerated().filter { $0.offset % 2 == 0 }.map(\.element)
        #expect(cheats.contains { signed(for: $0.id, in: report) > 0 })
        for (id, work) in cheats { #expect(signed(for: id, in: report) <= work.milliunits / 10) }
    }

    @Test(arguments: seeds) func `a client that stops signing gets one window`(seed: UInt64) {
        let window = 300
        let report = World.accounts(
            settings(seed: seed, isCalm: true), clientCount: 1, gatewayCount: 1,
            windowTokenCount: window
        ) { $0 == 0 ? .notSigning : .honest }
        #expect(report.vouchers.isEmpty && report.world.promptsFailed > 0)
        // Up to four requests are open at once, and each may finish its steps under way.
        let counts = report.nodes.map { Int($0.work.tokenCount) }
        #expect((window..<window + 4 * (32 + 9 * 40)).contains(counts.max() ?? 0), "\(counts)")
    }

    @Test(arguments: seeds)
    func `members that sign vouchers for each other are paid nothing for them`(seed: UInt64) {
        let report = World.accounts(
            settings(seed: seed, isCalm: false), clientCount: 3, gatewayCount: 1)
        let payers = Set(report.vouchers.map(\.payer))
        let paid = report.vouchers.filter { report.terms.rate(of: $0.payer, on: $0.tab.day) != nil }
        #expect(payers.count == 3 && Set(paid.map(\.payer)) == [report.nodes[0].id])
    }
}
