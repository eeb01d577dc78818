public import Identity
public import Primitives
public import Store

/// Connects a household's member list with the roster beside the fleet's key, and with what users
/// type. Times are in Unix seconds.
extension MemberList {
    /// Lists what only a roster knows: older codes, and computers that have not been seen since.
    public mutating func adopt(_ roster: Roster, delegations: [Delegation], at now: UInt64) {
        for entry in roster.members {
            if let token = delegations.first(where: { $0.id == entry.id }) {
                guard token.role == .enrollment else { continue }
                update(code: entry.id) { ($0.name, $0.expiresAt) = (entry.name, token.until) }
            } else if code(entry.id) == nil, entry.until > now {
                remember(entry.id, name: entry.name, node: entry.nodes.last, seenAt: 0)
            }
        }
        adopt(Set(roster.members.filter(\.isRevoked).map(\.id)), at: now)
    }

    /// A name that no earlier code has had.
    public var nextCodeName: String {
        let names = Set(codes.map(\.name))
        return (1...).lazy.map { "invite-\($0)" }.first { !names.contains($0) } ?? ""
    }

    /// The computers and codes that a name or the beginning of an ID stands for. Former ones count
    /// only if no present one fits, so that a command can be repeated.
    public func ids(meantBy typed: String, at now: UInt64) -> [NodeID] {
        let word = typed.trimmingSpaces.lowercased()
        func fits(_ label: String, _ id: NodeID) -> Bool {
            [label.lowercased(), "\(label.lowercased()) (\(id.short))"].contains(word)
                || word.count >= 8 && id.description.hasPrefix(word)
        }
        func matches(_ members: [Member], _ codes: [Code]) -> [NodeID] {
            members.filter { fits($0.label, $0.id) || fits($0.label, $0.node ?? $0.id) }.map(\.id)
                + codes.filter { fits($0.label, $0.id) }.map(\.id)
        }
        let present = matches(current, openCodes(at: now))
        return present.isEmpty ? matches(members, codes) : present
    }
}
