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
        let checkup = try Checkup.run(settings)
        let served = settings.isGuest ? LocalServer().fleetListing() : nil
        var listing = served ?? FleetListing(settings.report(on: checkup.fleet))
        // The other computers of a fleet also serve one whose node is stopped.
        if listing.computers.isEmpty, !checkup.isUnanswered, checkup.isInFleet {
            listing = (try? settings.fleetListing()) ?? listing
        }
        // Another user needs the API server, and no membership.
        let needsServer =
            settings.isGuest
            && checkup.findings.contains { $0.subject == "service" && $0.outcome == .fault }
        // What the listing says by name replaces these findings.
        let replaced =
            ["models in the mesh"] + (served != nil || needsServer ? ["fleet"] : [])
            + (listing.computers.count > 1 ? ["other nodes"] : [])
        let warnings = [
            "limits", "local network", "web UI", "service", "jobs", "this node", "rendezvous",
            NodeNotice.cloneSubject, CuratedNode.subject, PresenceReport.cacheSignal,
            Diagnosis.diskSubject, Diagnosis.cpuSubject, AccessFault.subject,
            SleepWatch.inhibitorSubject, SleepWatch.wakeSubject,
        ]
        var findings = checkup.findings.filter { finding in
            let isWarning = warnings.contains(finding.subject)
            return (finding.outcome == .fault || isWarning) && !replaced.contains(finding.subject)
        }
        if !checkup.isDelisted, let access = Finding.access(settings, listing) {
            findings.append(access)
        }
        findings += Finding.departures(listing)
        findings += self.findings(
            in: listing, isExplained: findings.contains { $0.outcome == .fault })
        let faultCount = findings.count { $0.outcome == .fault }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("isWorking", faultCount == 0)
            line.add("fleet", raw: JSONText.of(listing.json))
            line.add("findings", findings.map(\.json))
            Console.line(line.text)
        } else {
            let verdict =
                faultCount == 0
                ? Terminal.styled("Working.", .good)
                : Terminal.styled(counted(faultCount, "problem") + ".", .fault)
            let summary = summary(
                of: listing, isOut: checkup.isDelisted, isGuest: settings.isGuest && served == nil)
            Console.line(text("\(verdict) \(summary)", listing, findings).joined(separator: "\n"))
        }
        return faultCount == 0 ? 0 : 1
    }

    /// - Parameter isExplained: Whether a fault is already known, so that first steps can wait.
    private static func findings(in listing: FleetListing, isExplained: Bool) -> [Finding] {
        var findings: [Finding] = []
        for computer in listing.computers {
            if !computer.isLocal, !computer.text("problem").isEmpty {
                findings.append(
                    Finding(
                        computer.name, .fault, computer.text("problem"), "Run bored status there."))
            }
            // A closed computer serves only its owner anyway.
            if computer.isLocal,
                computer.state == "paused" || computer.state == "busy" && !listing.isClosed
            {
                findings.append(
                    Finding(
                        computer.name, .hint, "It serves only you now.",
                        computer.state == "paused"
                            ? "To end the pause, run bored resume."
                            : "For details, run bored presence."))
            }
        }
        let models = listing.models.filter { !$0.isBuiltIn }
        for model in models.filter({ $0.state == "unavailable" }).prefix(modelCount) {
            let outcome: Finding.Outcome = model.json["isFault"] == .bool(true) ? .fault : .hint
            findings.append(
                Finding(
                    model.name, outcome, "Can't run: \(model.text("reason")).", model.text("remedy")
                ))
        }
        let others = listing.computers.filter { !$0.isLocal }
        for model in models
        where model.isPinned && model.state == "not loaded" && others.contains(where: \.isOffline) {
            findings.append(
                Finding(
                    model.name, .hint, "Pinned, but not loaded while a computer is offline.",
                    "It may run only where it is stored whole."))
        }
        if !others.isEmpty, others.allSatisfy(\.isOffline) {
            findings.append(
                Finding(
                    "fleet", .hint, "No other computer responds.",
                    "If one is on, check that firewalls allow UDP ports 7777 and 5353. One on "
                        + "another network needs bored fleet rendezvous on, or --peer. Virtual "
                        + "machines and containers seem offline until a computer that they can "
                        + "dial is on. If its address changed, run bored invite there, and bored "
                        + "join on them."
                ))
        }
        guard !isExplained else { return findings }
        if models.isEmpty {
            findings.append(Finding("next", .hint, "Get a model with bored pull OWNER/REPOSITORY."))
        } else if listing.computers.isEmpty {
            findings.append(
                Finding(
                    "next", .hint, "To pool computers, start with \(Installation.startCommand)."))
        } else if others.isEmpty {
            findings.append(Finding("next", .hint, "To add another computer, run bored invite."))
        }
        return findings
    }

    /// - Parameter isGuest: Whether this user needs the API server to see a node, and has none.
    private static func summary(of listing: FleetListing, isOut: Bool, isGuest: Bool) -> String {
        let computers = listing.computers
        guard !computers.isEmpty else {
            return isGuest
                ? "This user sees the nodes only through the API server, which does not respond."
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
        parts.append(
            findings.flatMap { finding in
                let subject =
                    finding.outcome == .fault
                    ? Terminal.styled(finding.subject, .fault) : finding.subject
                let line = "\(subject): \(finding.sentence) \(finding.remedy)"
                    .trimmingTrailingSpaces
                return TextLines.wrap(line, width: width, indent: 2)
            })
        return Array(parts.filter { !$0.isEmpty }.joined(separator: [""]))
    }
}
