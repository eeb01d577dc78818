internal import Identity
internal import Primitives

/// A node's sessions and handshakes, stored in reusable slots. They can be looked up by peer or by
/// the receiver index in a packet header.
struct SessionTable {
    /// Indexed by slot. The array is exposed because a custom subscript would copy a session on
    /// every access.
    var entries: [Session] = []
    /// The next deadline of each slot.
    private var deadlines: [Instant] = []
    private var vacantSlots: [Int] = []
    private var slotOfPeer = OrderedTable<NodeID, Int>()
    /// Never iterate over this: dictionary order would make runs nondeterministic.
    private var slotOfIndex: [UInt32: Int] = [:]
    /// The last initiation of each peer that no longer has a slot, and their order for eviction.
    private var initiationMarks = OrderedTable<NodeID, Session.InitiationMark>()
    private var initiationOrder: GrowingRing<NodeID>

    /// A lower bound on all deadlines.
    private(set) var earliestDeadline = Instant.never

    init(ownID: NodeID) { initiationOrder = GrowingRing(vacant: ownID) }

    /// Every slot, vacant ones included.
    var slots: Range<Int> { entries.indices }
    /// The peers that have a slot, ordered by ID.
    var peers: [NodeID] { slotOfPeer.keys }

    func slot(of peer: NodeID) -> Int? { slotOfPeer[peer] }
    func slot(of index: UInt32) -> Int? { slotOfIndex[index] }

    // MARK: insertion and removal

    /// Stores a session and returns its slot.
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

    /// Frees a slot. Only the peer's last initiation is remembered, to prevent replays.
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

    /// The idle session that was used least recently.
    func leastRecentlyUsed(where isMeant: (Session) -> Bool) -> Int? {
        entries.indices.filter { entries[$0].isIdle && isMeant(entries[$0]) }
            .min { entries[$0].lastActivity < entries[$1].lastActivity }
    }

    // MARK: indices

    /// Allocates a random receiver index that is unique on this node.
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

    /// The last initiation accepted from a peer. Any initiation that is not newer is a replay.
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

    /// Recomputes `earliestDeadline` after the due sessions have been served.
    mutating func updateEarliestDeadline() {
        earliestDeadline = deadlines.reduce(.never) { min($0, $1) }
    }
}
