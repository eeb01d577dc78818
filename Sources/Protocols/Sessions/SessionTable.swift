internal import Identity
internal import Primitives

/// A node's sessions and handshakes, stored in reusable slots. They can be looked up by peer or by
/// the receiver index in a packet header.
struct SessionTable {
    /// All peer sessions, indexed by slot. The array is exposed because a custom subscript would
    /// copy a session on every access.
    var entries: [Session] = []
    /// When each peer session's next timer is due, indexed by its slot in the session table.
    private var deadlines: [Instant] = []
    private var vacantSlots: [Int] = []
    private var slotOfPeer = OrderedTable<NodeID, Int>()
    /// Maps the receiver index in a packet header to its session's slot. Never iterate over this:
    /// dictionary order would make runs nondeterministic.
    private var slotOfIndex: [UInt32: Int] = [:]
    /// The last handshake initiation of each peer that no longer has a session, kept to reject
    /// replays, and the order in which these are evicted.
    private var initiationMarks = OrderedTable<NodeID, Session.InitiationMark>()
    private var initiationOrder: GrowingRing<NodeID>

    /// A time before which no peer session has a timer due.
    private(set) var earliestDeadline = Instant.never

    init(ownID: NodeID) { initiationOrder = GrowingRing(vacant: ownID) }

    /// The indices of all slots in the session table, vacant ones included.
    var slots: Range<Int> { entries.indices }
    /// The peers that have a session or a pending handshake, ordered by ID.
    var peers: [NodeID] { slotOfPeer.keys }

    func slot(of peer: NodeID) -> Int? { slotOfPeer[peer] }
    func slot(of index: UInt32) -> Int? { slotOfIndex[index] }

    // MARK: insertion and removal

    /// Stores a peer session in the session table and returns its slot.
    mutating func insert(_ session: Session) -> Int {
        let slot: Int
        if let vacant = vacantSlots.popLast() {
            slot = vacant
            entries[slot] = session
            deadlines[slot] = .never
        } else {
            slot = entries.count
            entries.append(session)
            deadlines.append(.never)
        }
        slotOfPeer[session.id] = slot
        return slot
    }

    /// Removes a peer session from the session table. Only the peer's last handshake initiation is
    /// remembered, to prevent replays.
    mutating func remove(_ slot: Int) {
        let id = entries[slot].id
        if let mark = entries[slot].lastInitiation { remember(mark, of: id) }
        for index in [
            entries[slot].current?.localIndex, entries[slot].previous?.localIndex,
            entries[slot].next?.keys.localIndex, entries[slot].handshake?.index,
        ] {
            if let index { release(index) }
        }
        slotOfPeer[id] = nil
        entries[slot] = Session(id: id, address: entries[slot].address, at: .origin)
        deadlines[slot] = .never
        vacantSlots.append(slot)
    }

    /// The slot of the least recently used idle peer session that matches a filter, for eviction.
    func leastRecentlyUsed(where isMeant: (Session) -> Bool) -> Int? {
        entries.indices.filter { entries[$0].isIdle && isMeant(entries[$0]) }
            .min { entries[$0].lastActivity < entries[$1].lastActivity }
    }

    // MARK: indices

    /// Allocates a random, locally unique receiver index, by which packet headers identify a
    /// session.
    mutating func makeIndex(for slot: Int, entropy: inout EntropyStream) -> UInt32 {
        while true {
            let index = entropy.nextUInt32()
            guard index != 0, slotOfIndex[index] == nil else { continue }
            slotOfIndex[index] = slot
            return index
        }
    }

    mutating func release(_ index: UInt32) { slotOfIndex[index] = nil }

    // MARK: initiations

    /// The last handshake initiation accepted from a peer. Any that is not newer is a replay.
    func lastInitiation(of peer: NodeID) -> Session.InitiationMark? {
        slotOfPeer[peer].flatMap { entries[$0].lastInitiation } ?? initiationMarks[peer]
    }

    private mutating func remember(_ mark: Session.InitiationMark, of peer: NodeID) {
        if initiationMarks[peer] == nil { initiationOrder.append(peer) }
        initiationMarks[peer] = mark
        if initiationOrder.count > Limits.sessionCount, let oldest = initiationOrder.popFirst() {
            initiationMarks[oldest] = nil
        }
    }

    // MARK: deadlines

    func deadline(_ slot: Int) -> Instant { deadlines[slot] }

    mutating func setDeadline(_ slot: Int, _ deadline: Instant) {
        deadlines[slot] = deadline
        earliestDeadline = min(earliestDeadline, deadline)
    }

    /// Recomputes the earliest timer deadline of all peer sessions, after the due ones have run.
    mutating func updateEarliestDeadline() {
        earliestDeadline = deadlines.reduce(.never) { min($0, $1) }
    }
}
