import Identity
public import MeshNode
import Policies
public import Primitives
public import Store
public import Trust
public import Wire

/// A fleet's roster, joined with the reports of its nodes and with earlier sightings.
public struct FleetStatus {
    /// One node of a fleet, or a member whose node has never been seen.
    public struct Row {
        public var member: NodeID
        public var name: String
        public var sighting: Sighting?
        /// What a fleet's node has just reported, or nil if it is not online.
        public var report: MemberReport?
    }

    /// The latest sighting of each of a fleet's nodes, including those of this visit.
    public let sightings: [Sighting]
    public private(set) var rows: [Row] = []
    /// The convicted or accused members, and those whose pay is held.
    public var convicted: [NodeID: Conviction] = [:]
    public var held: Set<NodeID> = []
    public let memberCount: Int
    public let policy: (sequence: UInt64, percent: Int)
    public let isSample: Bool
    public let estimate: Estimate?
    public let now: UInt64
    /// That of the newest revocation list. It is 0 in a home fleet, whose member list has receipts.
    private let revocationSequence: UInt64

    public init(
        _ roster: Roster, reports: [MemberReport], earlier: [Sighting], policy: SignedPolicy?,
        isSample: Bool, estimate: Estimate?, at now: UInt64
    ) {
        let rollout = policy.flatMap { try? Rollout(decoding: $0.rules) }
        self.policy = (policy?.sequence ?? 0, rollout?.percent ?? 100)
        (self.isSample, self.estimate, self.now) = (isSample, estimate, now)
        revocationSequence = roster.isHome ? 0 : roster.sequence
        let online = Dictionary(reports.map { ($0.node, $0) }) { first, _ in first }
        sightings =
            earlier.filter { online[$0.node] == nil }
            + reports.map { report in
                Sighting(
                    node: report.node, member: report.certificate.member, seconds: now,
                    version: report.software?.description ?? "",
                    policySequence: report.status?.policySequence ?? 0,
                    revocationSequence: report.status?.revocationSequence ?? 0)
            }
        let members = Dictionary(roster.members.map { ($0.id, $0) }) { first, _ in first }
        for sighting in sightings where members[sighting.member]?.isRevoked != true {
            let (report, name) = (online[sighting.node], members[sighting.member]?.name ?? "")
            rows.append(
                Row(
                    member: sighting.member, name: name.isEmpty ? report?.status?.name ?? "" : name,
                    sighting: sighting, report: report))
        }
        // A renewed node is in the roster twice: under its invite code and under its own ID.
        let seen = Set(sightings.flatMap { [$0.node, $0.member] })
        let invited = Set(roster.members.flatMap(\.nodes))
        let current = roster.members.filter { !$0.isRevoked && !invited.contains($0.id) }
        memberCount = current.count
        rows += current.filter { seen.isDisjoint(with: $0.ids) }
            .map { Row(member: $0.id, name: $0.name) }
        if isSample { rows.removeAll { $0.report == nil } }
        rows.sort {
            ($0.name, $0.sighting?.node ?? $0.member) < ($1.name, $1.sighting?.node ?? $1.member)
        }
    }

    /// The nodes that have been seen, but not with the newest revocation list.
    public var uninformed: [Row] {
        rows.filter { $0.sighting?.revocationSequence ?? .max < revocationSequence }
    }

    /// A row's conviction, for as long as its pay is held or for a week.
    public func conviction(of row: Row) -> Conviction? {
        guard let found = row.sighting.flatMap({ convicted[$0.node] }) ?? convicted[row.member]
        else {
            return nil
        }
        return held.contains(row.member) || found.seconds + TrustSettings.banSeconds > now
            ? found : nil
    }

    public var onlineCount: Int { rows.count { $0.report != nil } }
}
