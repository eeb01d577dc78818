import Identity
import Platform
import Policies
public import Primitives
import Runtime
import Statements
public import Store
import Tensors
public import Trust
import Workloads

/// What an administrator does with the convictions that the gateways have found.
extension DataDirectory {
    /// Each convicted or accused member's latest conviction, under every ID that it is paid by.
    public func convictedMembers(of roster: Roster) throws -> [NodeID: Conviction] {
        // A dispute that this computer has not settled says nothing about who was wrong.
        let standing = try convictions().standing.filter {
            $0.status == .proven || $0.accuser != nil
        }
        guard !standing.isEmpty else { return [:] }
        let sightings = sightings()
        var convicted: [NodeID: Conviction] = [:]
        for conviction in standing {
            var ids = sightings.filter { $0.node == conviction.node }.map(\.member)
            ids += roster.members.filter { $0.ids.contains(conviction.node) }.map(\.id)
            // The proof names only the node, so the accuser's word on its member comes last.
            for id in (ids.isEmpty ? [conviction.member] : ids) + [conviction.node]
            where convicted[id]?.seconds ?? 0 <= conviction.seconds {
                convicted[id] = conviction
            }
        }
        return convicted
    }

    /// The members whose pay waits for the administrator's decision.
    public func heldMembers(of roster: Roster) throws -> Set<NodeID> {
        guard try !convictions().isEmpty, Self.policies(of: roster.fleet, in: path).terms != nil
        else { return [] }
        return try books(of: roster).heldMembers(
            among: convictedMembers(of: roster).mapValues(\.seconds))
    }

    /// Recomputes the proofs that have arrived, as far as the store has their models, and returns
    /// the accusations that turned out to be false.
    ///
    /// - Parameter begin: Is called before each proof is recomputed.
    public func verifyAccusations(in store: () throws -> ModelStore, begin: (NodeID) -> Void) throws
        -> [Conviction]
    {
        var refuted: [Conviction] = []
        for var accusation in try convictions().all where accusation.status == .accused {
            let file = evidenceFile(ofAccusation: accusation)
            guard let bytes = try? FileBytes.read(file, limit: EvidenceAudit.byteCountLimit) else {
                continue
            }
            var verdict = EvidenceAudit.Verdict?.some(.unsigned)
            if let audit = EvidenceAudit(bytes), audit.node == accusation.node {
                let store = try store()
                if store.model(audit.program)?.hasAllPieces == true { begin(audit.node) }
                verdict = try? audit.judge(
                    in: store, kernels: Kernels(level: .detected), threadCount: 1)
            }
            if verdict == .lied {
                try convict(
                    accusation.node, by: bytes, isInFleet: true, at: SystemClock.wallSeconds())
            } else if verdict != nil {
                _ = try acquit(accusation.node, of: bytes, at: SystemClock.wallSeconds())
                accusation.status = .refuted
                refuted.append(accusation)
            }
        }
        return refuted
    }
}
