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

/// `bored fleet renew`: sends new certificates to the fleet's members over the mesh.
enum FleetRenewCommand: Command {
    static let specification = CommandSpecification(
        "fleet renew", "renew certificates over the mesh, without a restart", operands: "[MEMBER]",
        operandCount: 0...1,
        options: [
            .init("within", .value("DAYS"), "renew those that expire this soon", standard: "60"),
            .init("all", .flag, "renew all, as before revoking an administrator"),
            .init("until", .value("DAY"), "the new expiry date (default: in a year)"),
        ] + Admission.ways,
        notes: [
            "Machines that enrolled with a token are always renewed, and added to the member list. "
                + "Members that are offline may get their certificates from other nodes; run the "
                + "command daily to be sure. Revoked and expired members are never renewed.",
            "exit codes: 0 all nodes that responded are renewed, 1 one is not, or none responded.",
        ])

    /// How many nodes a renewal connects to at once.
    private static let batchCount = 128
    /// How many nodes are given the renewed certificates of absent members to pass on.
    private static let holderCount = 16

    static func run(_ settings: Settings) throws -> Int32 {
        try FleetKeyDirectory(settings).use { directory in
            let lock = try directory.lockRoster()
            var roster = try directory.currentRoster()
            let timeout = try settings.seconds("wait")
            var session = try FleetVisit(to: roster, from: directory, settings, looksAround: true)
                .survey()
            roster.catchUp(with: session.loop.node.revocations.lists)
            var renewal = try Renewal(in: roster, except: directory.delegations(), settings)
            let nodes = session.loop.node.knownStates.map(\.state.id)
            var (renewedCount, failed) = (0, [NodeID]())
            for start in stride(from: 0, to: nodes.count, by: batchCount) {
                let batch = Array(nodes[start...].prefix(batchCount))
                for id in batch { session.loop.with { $0.reach(id, at: $1, into: &$2) } }
                try session.wait(atMost: timeout) { node in
                    batch.allSatisfy { node.hasPeer($0) }
                }
                let due = presented(by: batch, session.loop.node).compactMap { id, old in
                    renewal.replacement(for: old).map { (id, $0) }
                }
                for (id, new) in due {
                    session.loop.with { $0.send([new], to: id, at: $1, into: &$2) }
                }
                try session.wait(atMost: timeout) { node in
                    due.allSatisfy { node.certificate(of: $0) == $1 }
                }
                let missing = due.filter { session.loop.node.certificate(of: $0) != $1 }.map(\.0)
                renewedCount += due.count - missing.count
                failed += missing
                roster.note(presented(by: batch, session.loop.node))
                roster.nameMembers(
                    of: presented(by: batch, session.loop.node), session.loop.node.names)
            }
            let absent = renewal.renewAbsent(&roster.members)
            try directory.keep(roster, holding: lock)
            try leave(absent, with: nodes, &session)
            try session.leave()
            show(renewedCount, absentCount: absent.count, failed: failed, settings)
            return failed.isEmpty ? 0 : 1
        }
    }

    private static func presented(by ids: [NodeID], _ node: borrowing Node)
        -> [(node: NodeID, certificate: Certificate)]
    {
        ids.compactMap { id in node.certificate(of: id).map { (id, $0) } }
    }

    /// Gives a few connected nodes the renewed certificates of absent members to pass on.
    private static func leave(
        _ absent: [Certificate], with nodes: [NodeID], _ session: inout MeshSession
    )
        throws
    {
        let holders = nodes.filter { session.loop.node.hasPeer($0) }.shuffled().prefix(holderCount)
        for start in stride(from: 0, to: absent.count, by: Limits.renewalsPerMessage) {
            let some = Array(absent[start...].prefix(Limits.renewalsPerMessage))
            for id in holders { session.loop.with { $0.send(some, to: id, at: $1, into: &$2) } }
            // This keeps within the nodes' rate limits, and allows for a retransmission.
            try session.wait(for: .seconds(1))
        }
    }

    private static func show(_ count: Int, absentCount: Int, failed: [NodeID], _ settings: Settings)
    {
        var line = JSONLine()
        line.add("renewed", count)
        line.add("offline", absentCount)
        line.add("failed", failed.map(\.description))
        var sentence = "Renewed \(counted(count, "node"))."
        if absentCount > 0 {
            sentence += " Left \(counted(absentCount, "certificate")) for members without a node."
        }
        Console.line(settings.wantsJSON ? line.text : sentence)
        guard let first = failed.first else { return }
        Console.note(
            "(\(counted(failed.count, "node")) did not confirm, such as \(first.short). Older "
                + "versions can only be renewed with bored fleet admit.)")
    }
}

/// Decides which of a fleet's certificates one run of `bored fleet renew` replaces, and signs the
/// new ones.
private struct Renewal {
    private let signer: any FleetSigner
    private let until: UInt64
    /// The Unix time up to which an expiring fleet certificate is due for renewal.
    private let horizon: UInt64
    /// The IDs of the one fleet member that is to be renewed, or nil for any.
    private let named: Set<NodeID>?
    private let excluded: Set<NodeID>
    private var present: Set<NodeID> = []
    private let now = WallTime.now().seconds

    /// The most certificates that one renewal leaves with other nodes for absent members.
    private static let absentCountLimit = 256
    /// How long later runs keep handing out the renewed certificate of an absent member.
    private static let repeatSeconds: UInt64 = 60 * 86_400

    /// - Parameter delegations: The administrators and tokens, which the roster lists as members.
    init(in roster: Roster, except delegations: [Delegation], _ settings: Settings) throws {
        (signer, until) = (roster.signer, try Admission.until(settings, in: roster))
        named = try settings.operands.first.map { [now] word in
            try FleetRevokeCommand.meant(by: word.trimmingSpaces.lowercased(), in: roster, at: now)
        }
        guard let days = UInt16(settings.string("within")?.trimmingSpaces ?? "") else {
            throw UsageError("--within takes a number of days.")
        }
        horizon = settings.flag("all") || named != nil ? .max : now + UInt64(days) * 86_400
        excluded = Set(roster.members.filter(\.isRevoked).flatMap(\.ids) + delegations.map(\.id))
    }

    private func isWanted(_ id: NodeID) -> Bool {
        !excluded.contains(id) && named?.contains(id) ?? true
    }

    /// The expiry of a fleet certificate's replacement. Only a later one is adopted, so a renewal
    /// that is meant to change the issuer adds at least a second.
    private func expiry(after old: UInt64) -> UInt64 {
        let wanted = horizon == .max && old < .max ? max(until, old + 1) : until
        return min(wanted, signer.delegation?.until ?? .max)
    }

    /// Returns a new fleet certificate for a node that presents `old`, if one is due.
    mutating func replacement(for old: Certificate) -> Certificate? {
        present.insert(old.member)
        guard isWanted(old.member), old.isEnrolled || old.until <= horizon else { return nil }
        let new = Certificate(
            member: old.member, region: old.region,
            until: old.isEnrolled ? until : expiry(after: old.until), fleet: signer)
        if new.renews(old) { return new }
        Console.note("(Member \(old.member.short) keeps its certificate, which lasts longer.)")
        return nil
    }

    /// Extends the fleet members that are due and that no node has presented, and returns their
    /// certificates. Those of recent runs are returned again, because they may not have arrived.
    func renewAbsent(_ members: inout [Roster.Member]) -> [Certificate] {
        let absent = members.indices.filter {
            members[$0].until > now && isWanted(members[$0].id)
                && present.isDisjoint(with: members[$0].ids)
        }
        let due = absent.filter { members[$0].until <= horizon }
        let recent = absent.filter {
            members[$0].until > horizon && members[$0].until > until - Self.repeatSeconds
        }
        let order = due.sorted { members[$0].until < members[$1].until } + recent.shuffled()
        return order.prefix(Self.absentCountLimit).map { index in
            let old = members[index]
            if old.until <= horizon {
                members[index].until = max(old.until, expiry(after: old.until))
            }
            return Certificate(
                member: old.id, region: old.region, until: members[index].until, fleet: signer)
        }
    }
}

extension Roster {
    /// Gives each fleet member without a name the one that its node reports, unless that is taken.
    fileprivate mutating func nameMembers(
        of presented: [(node: NodeID, certificate: Certificate)], _ names: NodeNames
    ) {
        var taken = Set(members.map { $0.name.lowercased() })
        for index in members.indices where members[index].name.isEmpty {
            guard let node = presented.first(where: { $0.certificate.member == members[index].id }),
                let name = names[node.node], taken.insert(name.lowercased()).inserted
            else { continue }
            members[index].name = name
        }
    }
}
