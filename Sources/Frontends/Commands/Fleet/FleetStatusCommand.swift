import FleetAdministration
import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Store
import Wire

/// `bored fleet status`: shows which members are online, their policy, layers and work.
enum FleetStatusCommand: Command {
    static let specification = CommandSpecification(
        "fleet status", "show who is online, with their policy, layers and work",
        options: [
            .init(
                .sample, .flag,
                "ask only a random sample of the nodes (default: above 1,000 members)")
        ] + Admission.ways,
        notes: [
            "Work and failures count from the start of each node. The command also hands the "
                + "policy that is saved on this computer to the fleet, and exchanges convictions "
                + "with the gateways.",
            "exit codes: 0 a node responded, 1 none did.",
        ])

    /// What one visit to a fleet has found out about its nodes.
    private struct Findings {
        var reports: [MemberReport] = []
        /// The estimated number of a fleet's reachable nodes, if only a sample was asked.
        var estimate: Estimate?
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let (status, failure) = try FleetKeyDirectory(settings).use { directory in
            let roster = try directory.currentRoster(at: WallTime.now().seconds)
            if roster.isHome, (try? settings.followingLocalNode())?.swarm.fleet != roster.fleet {
                Console.note(
                    "(This computer has the key of \(roster.name), but is not in that fleet. See "
                        + "bored status.)")
            }
            let access = try FleetAccess(to: roster, from: directory, settings, looksAround: true)
            let samples =
                settings.flag(.sample)
                || roster.members.count { !$0.isRevoked } > Limits.polledMemberCount
            var (findings, failure) = (Findings(), CommandError?.none)
            do {
                findings = try wordingFleetErrors {
                    try ask(access, roster.signer, samples: samples)
                }
            } catch let error as CommandError { failure = error }
            try directory.verifyAccusations(of: roster, settings)
            var status = FleetStatus(
                roster, reports: findings.reports, earlier: directory.sightings(),
                policy: DataDirectory.policy(of: roster.fleet, in: directory.path),
                isSample: samples, estimate: findings.estimate, at: WallTime.now().seconds)
            do { try directory.keep(status.sightings) } catch {
                Console.note("(Cannot remember when the nodes were last seen: \(error))")
            }
            status.convicted = try directory.convictedMembers(of: roster)
            status.held = try directory.heldMembers(of: roster)
            return (status, failure)
        }
        if settings.wantsJSON { Console.line(status.json.text) } else { Console.out(status.text) }
        for case let note? in [status.pendingNote, status.heldNote] where !settings.wantsJSON {
            Console.note(note)
        }
        if let failure { throw CommandError(failure.description) }
        return 0
    }

    /// Connects to all of a fleet's nodes or to a sample, and collects their status reports.
    private static func ask(_ access: FleetAccess, _ signer: any FleetSigner, samples: Bool) throws
        -> Findings
    {
        let (settings, peers) = (access.settings, try access.peers())
        guard samples else {
            var visit = try access.visit(through: peers, isSurvey: true)
            let reports = try visit.memberReports { visit in
                try visit.survey()
                try visit.exchangeVerdicts(signer: signer)
            }
            return Findings(reports: reports)
        }
        let timeout = try settings.seconds(.wait)
        var visit = FleetVisit(try SwarmHealth.start(settings), through: peers, timeout: timeout)
        var estimate: Estimate?
        let reports = try visit.memberReports { visit in
            let census = try SwarmHealth.sample(&visit.session, through: peers, settings)
            estimate = census.report(at: SystemClock.now())?.nodeCount
            try visit.exchangeVerdicts(signer: signer)
        }
        return Findings(reports: reports, estimate: estimate)
    }
}
