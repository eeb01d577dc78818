import Identity
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
public import Store
import Wire

/// Sends new certificates to a fleet's members.
extension FleetVisit {
    /// Renews the nodes that a survey has found and the absent members, and leaves the fleet.
    ///
    /// - Parameter save: Stores the roster, before the absent members' certificates are handed out.
    public mutating func renew(
        _ roster: inout Roster, with renewal: inout Renewal, save: (Roster) throws -> Void
    ) throws -> Renewal.Outcome {
        let nodes = surveyed.map(\.id)
        var (renewedCount, failed) = (0, [NodeID]())
        for start in stride(from: 0, to: nodes.count, by: Limits.renewalBatchCount) {
            let batch = Array(nodes[start...].prefix(Limits.renewalBatchCount))
            for record in surveyed[start...].prefix(batch.count) { dial(record) }
            try session.wait(atMost: timeout) { node in
                batch.allSatisfy { node.hasPeer($0) }
            }
            let due = presented(by: batch).compactMap { id, old in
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
            roster.note(presented(by: batch))
            roster.nameMembers(of: presented(by: batch), session.loop.node.names)
        }
        let absent = renewal.renewAbsent(&roster.members)
        try save(roster)
        try deposit(absent, with: nodes)
        try session.leave()
        return Renewal.Outcome(
            renewedCount: renewedCount, absentCount: absent.count, failed: failed)
    }

    func presented(by ids: [NodeID]) -> [(node: NodeID, certificate: Certificate)] {
        ids.compactMap { id in session.loop.node.certificate(of: id).map { (id, $0) } }
    }

    /// Gives a few connected nodes the renewed certificates of absent members to pass on.
    private mutating func deposit(_ absent: [Certificate], with nodes: [NodeID]) throws {
        let holders = nodes.filter { session.loop.node.hasPeer($0) }.shuffled().prefix(
            Limits.renewalHolderCount)
        for start in stride(from: 0, to: absent.count, by: Limits.renewalsPerMessage) {
            let some = Array(absent[start...].prefix(Limits.renewalsPerMessage))
            for id in holders { session.loop.with { $0.send(some, to: id, at: $1, into: &$2) } }
            // This keeps within the nodes' rate limits, and allows for a retransmission.
            try session.wait(for: .seconds(1))
        }
    }
}

extension Roster {
    /// Gives each fleet member without a name the one that its node reports. If that is taken,
    /// as on machines from one disk image, the start of the member's ID is added.
    fileprivate mutating func nameMembers(
        of presented: [(node: NodeID, certificate: Certificate)], _ names: NodeNames
    ) {
        var taken = Set(members.map { $0.name.lowercased() })
        for index in members.indices where members[index].name.isEmpty {
            guard let node = presented.first(where: { $0.certificate.member == members[index].id }),
                let name = names[node.node]
            else { continue }
            members[index].name =
                [name, "\(name.prefix(48))-\(members[index].id.short)"]
                .first { taken.insert($0.lowercased()).inserted } ?? ""
        }
    }
}
