import FleetAdministration
import Identity
import JSON
import Membership
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Statements
import Store
import Trust
import Wire

/// `bored fleet export`: writes a member's vouchers and customer names to a file, for the fleet's
/// administrator.
enum FleetExportCommand: Command {
    static let specification = CommandSpecification(
        "fleet export", "write this member's vouchers to a file", operands: "FILE",
        operandCount: 1...1,
        options: [.init(.since, .value("DAY"), "first day to export, such as 2027-01-01")]
            + FleetLedger.options,
        notes: [
            "On a gateway, the file also has the customers' names and usage. Pass it to bored "
                + "fleet import where the fleet key is."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let typed = settings.string(.since)
        guard let since = typed.map({ UTCTime.seconds(ofDate: $0.trimmingSpaces) }) ?? 0 else {
            throw UsageError("--since takes a date such as 2027-01-01, not '\(typed ?? "")'.")
        }
        guard settings.operands[0] != "-" else {
            throw UsageError("bored fleet export needs a file's name, not -.")
        }
        let (ledger, path) = (try FleetLedger(settings), settings.operands[0])
        let (fleet, now) = (ledger.membership.fleet, SystemClock.wallSeconds())
        let days = CalendarDay(unixSeconds: since) ... .last
        var pages = try ledger.directory.change { try LedgerPages(in: $0.path, days: days) }
        let (records, history) = try ledger.directory.change {
            (
                try GatewayRecords(in: $0.path, days: days),
                DataDirectory.policies(of: fleet, in: $0.path)
            )
        }
        let (member, terms) = (ledger.membership.member, history.terms)
        let customers = records.names.map {
            CustomerName($0.name, of: $0.id, seconds: now, fleet: fleet, gateway: member)
        }
        let isGateway =
            !customers.isEmpty || terms?.gateways.contains { $0.member == member.id } == true
        // An administrator whose terms have no details runs a release that can't read usage.
        let usage =
            isGateway && (terms == nil || terms?.details != nil)
            ? UsagePage.pages(of: records.usage, seconds: now, fleet: fleet, gateway: member) : []
        let convictions = try ledger.directory.change {
            isGateway ? try $0.convictions().provable : []
        }
        let count = try ExportFile.write(
            to: path, fleet: fleet, customers: customers, usage: usage,
            policies: usage.isEmpty ? [] : history.all,
            convictions: convictions.map { ConvictionReport($0, fleet: fleet, gateway: member) }
        ) {
            () throws(DataError) in try pages.next()
        }
        var line = JSONLine()
        line.add("vouchers", count)
        line.add("customers", customers.count)
        let names = customers.isEmpty ? "" : " and \(counted(customers.count, "customer name"))"
        let sentence = "Wrote \(counted(count, "voucher"))\(names) to \(path)."
        Console.line(settings.wantsJSON ? line.text : sentence)
        return 0
    }
}

/// `bored fleet import`: verifies exported vouchers and adds them to the fleet's books.
enum FleetImportCommand: Command {
    static let specification = CommandSpecification(
        "fleet import", "add exported vouchers to the fleet's books", operands: "FILE...",
        operandCount: 1...Int.max, options: [.data, .config, .json],
        notes: [
            "Importing a file again changes nothing. The valid parts of a faulty file are kept. "
                + "After a restore, also import the directories of the statements that were issued "
                + "since the backup.",
            "exit codes: 0 all files are valid, 1 one is forged, incomplete or of another fleet.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (counts, problems) = try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            // Another administrator may have changed the rates.
            let revoked = Set(roster.members.filter(\.isRevoked).map(\.id))
            let policies = settings.operands.flatMap {
                ExportFile.policies(in: $0, of: roster.fleet)
            }
            .filter { !$0.isSigned(byOneOf: revoked) }
            try directory.keep(policies, of: roster.fleet)
            let imported = try directory.books(of: roster).importFiles(
                settings.operands, on: CalendarDay(unixSeconds: SystemClock.wallSeconds()))
            var convictions = try directory.convictions()
            for report in imported.counts.convictions
            where convictions.wantsProof(of: report, at: SystemClock.wallSeconds()) {
                convictions.add(report)
            }
            try directory.keep(convictions)
            return imported
        }
        var line = counts.json
        line.add("problems", problems)
        Console.line(settings.wantsJSON ? line.text : counts.sentence)
        for problem in problems { Console.fail(CommandError(problem)) }
        return problems.isEmpty ? 0 : 1
    }
}
