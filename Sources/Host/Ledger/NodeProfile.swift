import Database
public import Identity
public import Platform
public import Primitives

/// What a node saves in its ledger about itself, so that its earnings can be computed without its
/// options or secrets.
public struct NodeProfile: Sendable {
    public var membership: LedgerMembership?
    public var electricity = Electricity()
    /// The Unix group that may read a node's ledger, besides the node's own user.
    public var readers: UserGroup?

    public init() {}
}

/// A fleet, and the member of it to whom a node's work is credited.
public struct LedgerMembership: Hashable, Sendable {
    public var fleet: Fleet
    public var member: NodeID

    public init(fleet: Fleet, member: NodeID) { (self.fleet, self.member) = (fleet, member) }
}

/// What an owner has said about a machine's electricity, with `--watts` and `--price`.
public struct Electricity: Hashable, Sendable {
    /// A machine's power draw at full load.
    public var watts: Double?
    /// The price of a kilowatt-hour, in any currency.
    public var price: Double?

    public init(watts: Double? = nil, price: Double? = nil) {
        (self.watts, self.price) = (watts, price)
    }
}

extension Ledger {
    func save(_ node: NodeProfile) throws(DataError) {
        let values = [node.electricity.watts, node.electricity.price].map { number in
            number.map { SQLValue.text(String($0)) } ?? .null
        }
        try database.run("INSERT OR REPLACE INTO electricity VALUES (0, ?, ?)", values)
        if let membership = node.membership { try keep(membership) }
    }

    /// Records that vouchers for a fleet member are this node's earnings.
    public func keep(_ membership: LedgerMembership) throws(DataError) {
        try database.run(
            "INSERT OR IGNORE INTO memberships VALUES (?, ?)",
            [.blob(membership.member.bytes), .text(membership.fleet.swarmName)])
    }

    /// The power draw and electricity price that a ledger's node was last started with.
    public func electricity() throws(DataError) -> Electricity {
        let row = try database.rows("SELECT watts, price FROM electricity").first ?? [.null, .null]
        return Electricity(watts: Double(row[0].text), price: Double(row[1].text))
    }

    /// The fleet members that a ledger's node has worked as. Renewing a certificate can add one.
    public func memberships() throws(DataError) -> [LedgerMembership] {
        try database.rows("SELECT member, swarm FROM memberships").compactMap { row in
            guard let member = row[0].nodeID, let fleet = Fleet(swarm: row[1].text) else {
                return nil
            }
            return LedgerMembership(fleet: fleet, member: member)
        }
    }
}

extension SQLValue {
    /// The value of an SQL column as a node ID, or nil if it is not 32 bytes.
    var nodeID: NodeID? { blob.count == 32 ? NodeID(Bytes32(blob)) : nil }
}
