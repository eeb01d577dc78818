internal import Identity
internal import Primitives

/// All sessions and handshakes of a node, each in a slot that is used again after it, and found by
/// peer or by the index that peers write into their packets.
struct SessionTable {
    /// By slot. The array itself, because a subscript of this type would copy a session into memory
    /// of its own for each look at it.
    var entries: [Session] = []
    /// When each session has something to do.
    private var deadlines: [Instant] = []
    private var vacantSlots: [Int] = []
    private var slotOfPeer = OrderedTable<NodeID, Int>()
    /// Only looked up: a dictionary's order would make runs differ.
    private var slotOfIndex: [UInt32: Int] = [:]
    /// The last initiations of peers whose slot is gone, and the order in which they came.
    private var initiationMarks = OrderedTable<NodeID, Session.InitiationMark>()
    private var initiationOrder: GrowingRing<NodeID>

    /// Never later than the earliest deadline.
    private(set) var earliestDeadline = Instant.never

    init(ownID: NodeID) { initiationOrder = GrowingRing(vacant: ownID) }

    /// Every slot, vacant ones included.
    var slots: Range<Int> { entries.indices }
    /// In order of their ids.
    var peers: [NodeID] { slotOfPeer.keys }

    func slot(of peer: NodeID) -> Int? { slotOfPeer[peer] }
    func slot(of index: UInt32) -> Int? { slotOfIndex[index] }

    // MARK: coming and going

    /// Puts a session into a slot of its own.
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

    /// Makes the slot vacant. Only the peer's last initiation is remembered, so that nobody can
    /// replay it.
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

    /// An index that no other key of this node has.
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

    /// The last initiation that was accepted from a peer: a replayed one is not newer.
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

    /// Looks for the earliest deadline once those before it have passed.
    mutating func updateEarliestDeadline() {
        earliestDeadline = deadlines.reduce(.never) { min($0, $1) }
    }
}
