public import Identity
public import Primitives
import Wire

/// Keeps a household's member list the same on all its computers. Peers exchange the whole list at
/// the start of a session and after each change, which also acknowledges that change.
///
/// The list is part of the `FleetAdmission`. Where that has none, this core does nothing.
public struct MemberListCore: Sendable {
    /// How often the list is saved and sent only to record who was seen when.
    private static let sightingInterval = Interval.hours(1)
    /// The least time between two lists whose only news is receipts, of which each removal causes
    /// one for every member.
    private static let receiptInterval = Interval.seconds(1)

    /// The connected peers that keep the list, and whether each has shown that it has this one.
    private var peers = OrderedTable<NodeID, Bool>()
    /// The list as it was last saved and sent.
    private var announced: MemberList?
    private var nextSighting = Instant.origin
    private var nextReceipts = Instant.origin
    private let isClient: Bool

    public init(isClient: Bool) { self.isClient = isClient }

    public var agreeingPeers: [NodeID] { zip(peers.keys, peers.values).filter(\.1).map(\.0) }

    /// Whether all connected peers that keep the list have the same one.
    public var isSettled: Bool { !peers.values.contains(false) }

    /// Starts the exchange with a peer that keeps the list.
    public mutating func peerEstablished(_ peer: NodeID, _ admission: FleetAdmission?)
        -> [MembershipEvent]
    {
        guard let list = admission?.members else { return [] }
        peers[peer] = false
        return [.send(Self.message(list), to: peer)]
    }

    public mutating func forgetPeers(where isGone: (NodeID) -> Bool) {
        peers.removeAll { peer, _ in isGone(peer) }
    }

    /// - Parameter sender: The member whose certificate the peer has shown.
    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, sender: (member: NodeID, isClient: Bool)?,
        _ admission: inout FleetAdmission?, at now: Instant
    ) -> [MembershipEvent] {
        guard peers.contains(peer), let theirs = try? MemberList(decoding: Array(bytes.dropFirst()))
        else { return [] }
        admission?.members?.merge(theirs)
        if let sender {
            admission?.members?.noteReceipt(
                of: theirs, by: sender.member, isClient: sender.isClient)
        }
        let events = announce(&admission, at: now)
        if admission?.members?.agrees(with: theirs) == true { peers[peer] = true }
        return events
    }

    /// Saves, spreads and enforces the list if it has changed.
    public mutating func announce(_ admission: inout FleetAdmission?, at now: Instant)
        -> [MembershipEvent]
    {
        guard let before = admission, before.members != nil else { return [] }
        admission?.members?.adopt(before.revocations.members, at: before.calendarSeconds)
        if !isClient { admission?.sponsorMembers() }
        guard var list = admission?.members else { return [] }
        list.noteReceipt(of: list, by: before.member.id, isClient: isClient)
        list.confirmRemovals()
        admission?.members = list
        let isChanged = announced?.agrees(with: list) != true
        let hasReceipts =
            !isChanged && nextReceipts <= now && announced?.differs(from: list) == true
        guard isChanged || hasReceipts || nextSighting <= now else { return [] }
        if hasReceipts { nextReceipts = now + Self.receiptInterval }
        (announced, nextSighting) = (list, now + Self.sightingInterval)
        for index in peers.keys.indices where isChanged { peers.update(at: index) { $0 = false } }
        // Revoked peers get the list too, so that they can tell their owners why they are alone.
        let message = Self.message(list)
        // Once it was saved, the stand-in for a lost list would pass for the whole.
        return (before.awaitsList ? [] : [.keepMembers(list)])
            + peers.keys.map { .send(message, to: $0) }
            + [.disconnectRevoked]
    }

    private static func message(_ list: MemberList) -> [UInt8] {
        [MessageKind.memberList.rawValue] + list.encoded
    }
}
