internal import Kademlia
import Circle
import Identity
import Primitives

/// The last known records of a household's nodes, also of those that have long been off. A node in
/// a virtual machine gets no mDNS and often can't be dialed, so it has to keep trying them.
struct HouseholdRecords: Sendable {
    private static let dialInterval = Interval.seconds(20)

    private var records = OrderedTable<NodeID, NodeRecord>()
    private var nextDial = Instant.origin

    var all: [NodeRecord] { records.values }

    /// Returns whether the node or one of its addresses is new.
    @discardableResult
    mutating func learn(_ record: NodeRecord) -> Bool {
        let old = records[record.id]
        guard
            old.map({ $0.sequence < record.sequence })
                ?? (records.count < Limits.inventoryNodeCount)
        else { return false }
        records[record.id] = record
        return old?.addresses != record.addresses
    }

    /// Forgets former members, and learns the members' records. Returns whether any is news.
    mutating func update(members: Set<NodeID>, records running: [NodeRecord]) -> Bool {
        records.removeAll { id, _ in !members.contains(id) }
        return running.count { learn($0) } > 0
    }

    func has(_ address: PeerAddress) -> Bool { all.contains { $0.addresses.contains(address) } }

    /// The addresses on the LAN to try now.
    mutating func takeDue(besides present: Set<NodeID>, at now: Instant) -> [PeerAddress] {
        guard nextDial <= now else { return [] }
        nextDial = now + Self.dialInterval
        return all.filter { !present.contains($0.id) }.flatMap { record in
            record.addresses.filter { $0.isIPv4 && $0.isPrivate && !$0.isLoopback }.prefix(2)
        }
    }
}

extension HouseholdRecords {
    /// The nodes through which to rejoin: the household's, and then some of the DHT's.
    func seeds(filledFrom kademlia: borrowing KademliaCore) -> [NodeRecord] {
        let members = all
        let others = kademlia.seeds(count: Limits.seedCount - members.count)
        return members + others.filter { seed in !members.contains { $0.id == seed.id } }
    }
}
