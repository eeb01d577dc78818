public import Primitives

/// Who has heard of which removals. Until a member has, it admits the removed computer or code.
///
/// A list's removals add up to a weight that grows with each of them, and a member's receipt is the
/// weight of the list that it has shown. Receipts travel only in whole lists, so whoever has one
/// also has all removals that it stands for. A receipt of the full weight therefore covers the same
/// removals, whatever their order and whatever the clocks say.
extension MemberList {
    /// The removals that some members have yet to confirm.
    public struct Pending: Hashable, Sendable {
        /// The names of the removed computers and codes.
        public var removals: [String]
        /// The members that lack at least one of them.
        public var members: [Member]
        /// Their names.
        public var computers: [String]
    }

    /// Nil if every member has confirmed every removal.
    public var pending: Pending? {
        let computers = members.filter {
            $0.confirmedWeight < $0.removalWeight && standing(of: $0.id) != .member
                && entry(ofNode: $0.id)?.id == $0.id
        }
        let withdrawn = codes.filter { $0.confirmedWeight < $0.removalWeight }
        let removals = computers.map(distinctLabel).sorted() + withdrawn.map(\.label).sorted()
        let late = uninformed.sorted { $0.label < $1.label }
        guard !removals.isEmpty, !late.isEmpty else { return nil }
        return Pending(removals: removals, members: late, computers: late.map(distinctLabel))
    }

    /// Whether a computer or code was removed since all members last had the same removals.
    public func isUnconfirmed(_ id: NodeID) -> Bool {
        code(id).map { $0.confirmedWeight < $0.removalWeight }
            ?? member(id).map { $0.confirmedWeight < $0.removalWeight } ?? false
    }

    /// Notes that a member has another list, which has been merged into this one.
    ///
    /// - Parameter isClient: A client's word counts only for a computer that has no node.
    public mutating func noteReceipt(of list: MemberList, by id: NodeID, isClient: Bool) {
        guard let known = member(id), !isClient || known.node == nil else { return }
        update(member: id) { $0.receipt = list.removalWeight }
    }

    /// Marks the removals as confirmed if every member has them, so that a later one is pending
    /// alone.
    public mutating func confirmRemovals() {
        guard uninformed.isEmpty else { return }
        for index in members.indices {
            members[index].confirmedWeight = members[index].removalWeight
        }
        for index in codes.indices { codes[index].confirmedWeight = codes[index].removalWeight }
    }

    /// Software that keeps no list can confirm nothing. Those members are `outdated` instead.
    private var uninformed: [Member] {
        let weight = removalWeight
        return current.filter { $0.flags.contains(.keepsList) && $0.receipt < weight }
    }

    private var removalWeight: UInt64 {
        members.reduce(0) { $0 + $1.removalWeight } + codes.reduce(0) { $0 + $1.removalWeight }
    }

    var withoutReceipts: MemberList {
        var list = self
        for index in members.indices {
            (list.members[index].receipt, list.members[index].confirmedWeight) = (0, 0)
        }
        for index in codes.indices { list.codes[index].confirmedWeight = 0 }
        return list
    }

    // MARK: encoding

    /// A list without receipts keeps the form that it had before there were any.
    func writeReceipts(into writer: inout ByteWriter) {
        let numbers =
            members.flatMap { [$0.receipt, $0.confirmedWeight] } + codes.map(\.confirmedWeight)
        guard numbers.contains(where: { $0 > 0 }) else { return }
        for number in numbers { writer.writeVarint(number) }
    }

    /// A number above its weight would confirm removals in advance, and counts as 0.
    mutating func readReceipts(from reader: inout ByteReader) throws(WireError) {
        func read(upTo weight: UInt64) throws(WireError) -> UInt64 {
            let number = try reader.readVarint()
            return number <= weight ? number : 0
        }
        let weight = removalWeight
        for index in members.indices {
            members[index].receipt = try read(upTo: weight)
            members[index].confirmedWeight = try read(upTo: members[index].removalWeight)
        }
        for index in codes.indices {
            codes[index].confirmedWeight = try read(upTo: codes[index].removalWeight)
        }
    }
}

extension MemberList.Member {
    fileprivate var removalWeight: UInt64 {
        min(leftAt, MemberList.never) + (isRevoked ? MemberList.never : 0)
    }
}

extension MemberList.Code {
    fileprivate var removalWeight: UInt64 {
        revokedAt != MemberList.never || expiresAt == 0 ? 1 : 0
    }
}
