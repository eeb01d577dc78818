import Diagnosing
import JSON
import Membership
import MeshSession
import Primitives
import Runtime
import Store

/// `bored status`: says on one screen whether the user's computers work, and what to do if not.
enum StatusCommand: Command {
    static let specification = CommandSpecification(
        "status", "show your computers and models, and what to do if something is wrong",
        options: OptionSpecification.reporting,
        notes: ["exit codes: 0 it is working, 1 something is wrong."])

    /// The most models that are shown. `bored list` has all.
    private static let modelCount = 8

    static func run(_ settings: Settings) throws -> Int32 {
        let checkup = try Checkup(settings)
        var diagnosis = Diagnosis(of: checkup.computer, seeing: checkup.sight)
        let served = settings.isGuest ? LocalServer().mesh() : nil
        // Another user needs the API server, and no membership.
        let needsServer = settings.isGuest && diagnosis.faults.contains { $0.subject == .service }
        if served != nil || needsServer { diagnosis.adopt(served?.findings ?? []) }
        let listing = served?.listing ?? FleetListing(checkup.sight.fleet)
        let (findings, faultCount) = (diagnosis.summary, diagnosis.faults.count)
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("isWorking", faultCount == 0)
            line.add("fleet", raw: listing.json)
            line.add("findings", findings.map(\.json))
            Console.line(line.text)
        } else {
            let verdict =
                faultCount == 0
                ? Terminal.styled("Working.", .good)
                : Terminal.styled(counted(faultCount, "problem") + ".", .fault)
            let summary = summary(
                of: listing, isOut: checkup.computer.membership.isDelisted,
                isGuest: settings.isGuest && served == nil)
            Console.line(text("\(verdict) \(summary)", listing, findings).joined(separator: "\n"))
        }
        return faultCount == 0 ? 0 : 1
    }

    /// - Parameter isGuest: Whether this user needs the API server to see a node, and has none.
    private static func summary(of listing: FleetListing, isOut: Bool, isGuest: Bool) -> String {
        let computers = listing.computers
        guard !computers.isEmpty else {
            return isGuest
                ? "This user sees the nodes only through the API server, which "
                    + (LocalServer().isRunning
                        ? "needs its key in BORED_KEY." : "does not respond.")
                : "None of your nodes responds, so prompts run on this computer."
        }
        guard listing.isPrivate, !isOut else { return "This computer is in no fleet." }
        let online = computers.count { !$0.isOffline }
        return "Your fleet has \(online) of \(counted(computers.count, "computer")) online."
    }

    private static func text(_ title: String, _ listing: FleetListing, _ findings: [Finding])
        -> [String]
    {
        let (computers, width) = (listing.computers, Terminal.columnCount() ?? .max)
        var parts = [TextLines.wrap(title, width: width)]
        if !computers.isEmpty { parts.append(listing.computerTable) }
        let models = listing.models.filter { !$0.isBuiltIn }
        if !models.isEmpty {
            let rest =
                models.count > modelCount
                ? ["and \(models.count - modelCount) more: see bored list"] : []
            parts.append(
                FleetListing.table(of: Array(models.prefix(modelCount)), explains: false) + rest)
        }
        parts.append(findings.flatMap { $0.lines(width: width) })
        return Array(parts.filter { !$0.isEmpty }.joined(separator: [""]))
    }
}
