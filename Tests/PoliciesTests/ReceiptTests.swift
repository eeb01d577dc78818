import Identity
import Primitives
import TestVectors
import Testing

/// Tests which removals a household shows as pending.
struct ReceiptTests {
    /// The founder and its invited computers, which have all met.
    private static func household(of count: Int) -> [HomeComputer] {
        var all = [HomeComputer(HomeComputer.keys(1), code: nil)]
        for seed in 2...UInt64(count) {
            var new = HomeComputer(HomeComputer.keys(seed), code: all[0].invite(100 + seed))
            new.meet(&all[0])
            all.append(new)
        }
        for index in all.indices { meet(&all, 0, index) }
        return all
    }

    private static func meet(_ all: inout [HomeComputer], _ one: Int, _ other: Int) {
        var second = all[other]
        if all[one].meet(&second) { all[other] = second }
    }

    @Test func `a removal is pending until the last member has it, and an earlier one is not`() {
        var all = Self.household(of: 5)
        all[0].revoke(all[4].id)
        Self.meet(&all, 0, 1)
        #expect(Set(all[1].list.pending?.members.map(\.id) ?? []) == [all[2].id, all[3].id])
        for other in [2, 3, 0] { Self.meet(&all, 1, other) }
        #expect(all[0].list.pending == nil)
        all[0].revoke(all[3].id)
        #expect(all[0].list.pending?.removals == [all[3].id.short, "invite"])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `no member counts as informed while it admits a removed computer`(seed: UInt64) {
        var (all, random) = (Self.household(of: 7), SeededRandom(seed: seed))
        var removed: [Int] = []
        for _ in 0..<40 {
            let (one, other) = (random.below(4), random.below(4))
            if random.below(8) == 0 {
                // The clocks disagree, so times don't tell which removals a member has.
                all[one].admission.calendarSeconds = HomeComputer.start + UInt64(random.below(999))
                removed.append(4 + random.below(3))
                all[one].revoke(all[removed[removed.count - 1]].id)
            }
            Self.meet(&all, one, other)
            let (list, late) = (all[one].list, all[one].list.pending?.members.map(\.id) ?? [])
            let known = removed.map { all[$0] }.filter { list.member($0.id)?.isRevoked == true }
            for member in all[..<4] where !late.contains(member.id) {
                #expect(!known.contains(where: member.admits))
            }
        }
        for other in [1, 2, 3, 4, 5, 6, 1, 2, 3] { Self.meet(&all, 0, other) }
        #expect(all[..<4].allSatisfy { $0.list.pending == nil })
    }

    @Test func `a client's word does not count for its computer's node`() {
        var all = Self.household(of: 3)
        let (desk, attic) = (all[0].id, all[1].id)
        all[0].admission.members?.describe(attic, name: "attic", node: attic)
        all[0].revoke(all[2].id)
        var list = all[0].list
        for id in [desk, attic] { list.noteReceipt(of: list, by: id, isClient: true) }
        #expect(list.pending?.members.map(\.name) == ["attic"])
    }

    @Test func `computers of one name are told apart by their IDs`() {
        var all = Self.household(of: 4)
        for id in [all[1].id, all[2].id] {
            all[0].admission.members?.describe(id, name: "attic", node: id)
        }
        all[0].revoke(all[3].id)
        Self.meet(&all, 0, 1)
        #expect(all[0].list.pending?.computers == ["attic (\(all[2].id.short))"])
    }

    @Test func `receipts have the bytes of another implementation, and can't be given in advance`()
        throws
    {
        let vectors = try ByteVectors("members.json")
        let plain = try MemberList(decoding: Array(vectors["memberList"].dropFirst()))
        let bytes = Array(try vectors["receipts"].dropFirst())
        let list = try MemberList(decoding: bytes)
        #expect(list.encoded == bytes && list.agrees(with: plain) && list.differs(from: plain))
        #expect(list.pending?.members.map(\.name) == ["laptop"])
        let early = try MemberList(decoding: Array(vectors["earlyReceipts"].dropFirst()))
        #expect(early == plain)
    }

    @Test func `a computer that has lost its list takes it only from a former fellow member`() {
        var all = Self.household(of: 4)
        all[0].revoke(all[3].id)
        Self.meet(&all, 0, 1)
        (all[0].admission.members, all[0].admission.witnesses) = (MemberList(), [all[1].id])
        all[0].admission.confirmSelf()
        #expect(all[1...].map(all[0].admits) == [true, false, false])
        Self.meet(&all, 0, 1)
        #expect(all[1...].map(all[0].admits) == [true, true, false])
    }
}
