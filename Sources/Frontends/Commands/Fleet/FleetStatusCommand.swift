import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// `bored fleet status`: shows which members are online, their policy, layers and work.
enum FleetStatusCommand: Command {
    /// The largest fleet in which `bored fleet status` asks every node instead of a sample.
    private static let listedMemberCount = 1_000

    static let specification = CommandSpecification(
        "fleet status", "show who is online, with their policy, layers and work",
        options: [
            .init(
                "sample", .flag,
                "ask only a random sample of the nodes (default: above 1,000 members)")
        ] + Admission.ways,
        notes: [
            "Work and failures count from the start of each node. The command also hands the "
                + "policy that is saved on this computer to the fleet.",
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
            let roster = try directory.currentRoster()
            let visit = try FleetVisit(to: roster, from: directory, settings, looksAround: true)
            let samples =
                settings.flag("sample")
                || roster.members.count { !$0.isRevoked } > listedMemberCount
            var (findings, failure) = (Findings(), CommandError?.none)
            do {
                findings = try ask(visit, samples: samples)
            } catch let error as CommandError { failure = error }
            let status = FleetStatus(
                roster, reports: findings.reports, earlier: directory.sightings(),
                policy: DataDirectory.policy(of: roster.fleet, in: directory.path),
                isSample: samples, estimate: findings.estimate, at: WallTime.now().seconds)
            do { try directory.keep(status.sightings) } catch {
                Console.note("(Cannot remember when the nodes were last seen: \(error))")
            }
            return (status, failure)
        }
        if settings.wantsJSON { Console.line(status.json.text) } else { Console.out(status.text) }
        if let failure { throw CommandError(failure.description) }
        return 0
    }

    /// Connects to all of a fleet's nodes or to a sample, and collects their status reports.
    private static func ask(_ visit: FleetVisit, samples: Bool) throws -> Findings {
        let settings = visit.settings
        let contacts = try settings.bootstrapPeers(visit.directory)
        var findings = Findings()
        var session =
            samples
            ? try SwarmHealth.start(settings)
            : try settings.joinMesh(
                through: contacts.addresses,
                stateLimit: Limits.surveyNodeCount, isObserver: true)
        session.loop.with { node, _, _ in node.beginStatusPoll() }
        if samples {
            let census = try SwarmHealth.sample(&session, through: contacts, settings)
            findings.estimate = census.report(at: SystemClock.now())?.nodeCount
        } else if try session.health(within: try settings.seconds("wait"), isSurvey: true) == nil {
            throw CommandError(noResponseFrom: contacts)
        }
        try session.wait(atMost: Limits.surveyAnswerTime) { node in
            node.memberReports.allSatisfy { $0.status != nil || !$0.followsPolicies }
        }
        findings.reports = session.loop.node.memberReports
        try session.leave()
        return findings
    }
}
