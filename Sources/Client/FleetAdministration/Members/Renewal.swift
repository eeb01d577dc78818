public import Identity
public import Primitives
public import Store

/// Decides which of a fleet's certificates one renewal replaces, and signs the new ones.
public struct Renewal {
    /// Whose certificates are due. Those from an enrollment token are due whatever their expiry.
    public enum Scope {
        case all
        /// One member, with all of its IDs.
        case member(Set<NodeID>)
        case expiring(dayCount: UInt16)
    }

    public struct Outcome {
        public let renewedCount: Int
        /// The number of certificates that were left with other nodes for absent members.
        public let absentCount: Int
        /// The nodes that were sent a certificate and did not present it.
        public let failed: [NodeID]
    }

    /// The members that were due, but whose certificates outlast the new ones.
    public private(set) var longerLasting: [NodeID] = []
    private let signer: any FleetSigner
    private let until: UInt64
    /// The Unix time up to which an expiring fleet certificate is due for renewal.
    private let horizon: UInt64
    /// The IDs of the one fleet member that is to be renewed, or nil for any.
    private let named: Set<NodeID>?
    private let excluded: Set<NodeID>
    private var present: Set<NodeID> = []
    private let now: UInt64

    /// How long later runs keep handing out the renewed certificate of an absent member.
    private static let repeatSeconds: UInt64 = 60 * 86_400

    /// Prepares a renewal up to `until`. Times are in Unix seconds.
    ///
    /// - Parameter delegations: The administrators and tokens, which the roster lists as members.
    public init(
        _ scope: Scope, in roster: Roster, except delegations: [Delegation], until: UInt64,
        at now: UInt64
    ) {
        (signer, self.until, self.now) = (roster.signer, until, now)
        switch scope {
        case .all: (named, horizon) = (nil, .max)
        case .member(let ids): (named, horizon) = (ids, .max)
        case .expiring(let dayCount): (named, horizon) = (nil, now + UInt64(dayCount) * 86_400)
        }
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
        longerLasting.append(old.member)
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
        return order.prefix(Limits.absentRenewalCount).map { index in
            let old = members[index]
            if old.until <= horizon {
                members[index].until = max(old.until, expiry(after: old.until))
            }
            return Certificate(
                member: old.id, region: old.region, until: members[index].until, fleet: signer)
        }
    }
}
