import Discovery
import Identity
import Primitives
import TestVectors
import Testing

/// Tests whom a household admits, case by case. `desk` has founded it, and invited `attic`.
struct MemberListTests {
    private var desk = HomeComputer(HomeComputer.keys(1), code: nil)
    private var attic: HomeComputer

    init() { attic = Self.add(2, through: &desk) }

    private static func add(_ seed: UInt64, through host: inout HomeComputer) -> HomeComputer {
        var new = HomeComputer(HomeComputer.keys(seed), code: host.invite(100 + seed), at: host.now)
        new.meet(&host)
        return new
    }

    @Test func `a list, a code and a pass have the bytes of another implementation`() throws {
        let vectors = try ByteVectors("members.json")
        let keys = (0...5).map { NodeKeys(onlySigningWith: Bytes32(repeatElement($0, count: 32))) }
        let (fleet, now) = (Fleet(key: keys[1].signingKey), HomeComputer.start)
        let bytes = Array(try vectors["memberList"].dropFirst())
        var list = try MemberList(decoding: bytes)
        #expect(list.current.map(\.name).sorted() == ["desk", "laptop"])
        #expect(list.member(keys[5].id).map { [$0.leftAt, $0.revokedAt] } == [5, 9])
        let (delegation, hints) = list.addCode(
            keys[4], named: "invite-1", by: keys[2], signer: nil, lifetime: 86_400, at: now)
        #expect(list.encoded == bytes)
        var code = Invitation(swarm: .fleet(fleet), addresses: [])
        (code.secret, code.delegation, code.hints, code.isHome) = (
            keys[4].signingSeed, delegation, hints, true
        )
        #expect(
            try Array(code.text.utf8) == vectors["inviteCode"] && Invitation(in: code.text) == code)
        let certificate = Certificate(
            member: keys[3].id, region: "", until: .max, fleet: Delegate(keys[4], delegation))
        var door = FleetAdmission(
            fleet, certificate: certificate, member: keys[3], bearer: keys[3].id,
            calendarSeconds: now)
        door.members = list
        #expect(try door.sponsoredPass == vectors["pass"])
        // This one has never heard of the member or its code, and so depends on the sponsor.
        var stale = FleetAdmission(
            fleet,
            certificate: Certificate(member: keys[2].id, region: "", until: .max, fleet: keys[1]),
            member: keys[2], bearer: keys[2].id, calendarSeconds: now)
        stale.members = MemberList()
        stale.joinList()
        for index in door.sponsoredPass.indices {
            var changed = door.sponsoredPass
            changed[index] ^= 1
            #expect(stale.admits(changed, of: keys[3].id) == nil, "byte \(index)")
        }
        #expect(stale.admits(door.sponsoredPass, of: keys[3].id) != nil)
    }

    @Test
    mutating func `a code ends after a day, also where it is unknown, and its computers stay`() {
        let late = HomeComputer(HomeComputer.keys(3), code: desk.invite(9))
        #expect(desk.admits(late) && !attic.admits(late))
        desk.admission.calendarSeconds += HomeComputer.day
        #expect(!desk.admits(late) && desk.admits(attic))
    }

    @Test mutating func `a computer that was off recognizes three generations of newcomers`() {
        var last = desk
        for seed in UInt64(3)...6 {
            last = Self.add(seed, through: &last)
            #expect(attic.admits(last) == (seed < 6))
        }
    }

    @Test mutating func `the fleet's key goes with its computer, and the others go on`() {
        attic.revoke(desk.id)
        let certified = HomeComputer(HomeComputer.keys(3), code: nil)
        let invited = HomeComputer(HomeComputer.keys(4), code: desk.invite(9, expires: false))
        let sponsored = Self.add(5, through: &desk)
        let thieves = [desk, certified, invited, sponsored]
        #expect(!thieves.contains(where: attic.admits))
        let revenge = Revocations(sequence: 1, members: [attic.id], fleet: HomeComputer.root)
        let isTaken = attic.admission.take(revenge)
        #expect(!isTaken)
        for expires in [true, false] {
            let code = attic.invite(expires ? 10 : 11, expires: expires)
            let new = HomeComputer(HomeComputer.keys(6), code: code)
            #expect(!thieves.contains(where: new.admits) && new.admits(attic) && attic.admits(new))
        }
    }

    @Test mutating func `whoever slips in where a revocation is unknown is out once it is known`() {
        let code = desk.invite(9)
        desk.meet(&attic)
        desk.revoke(code.key.id)
        var stranger = HomeComputer(HomeComputer.keys(3), code: code, at: desk.now + 60)
        let hasMet = stranger.meet(&attic)
        #expect(hasMet && !desk.admits(stranger))
        desk.meet(&attic)
        #expect(!attic.admits(stranger) && attic.list.standing(of: stranger.id) == .void)
    }

    @Test(arguments: [true, false])
    mutating func `an older computer outlasts its code, unless an older version revoked that`(
        isByList: Bool
    ) {
        let code = desk.invite(9, expires: false)
        let older = HomeComputer(HomeComputer.keys(3), code: code)
        desk.admission.members?.remember(older.id, name: "old", node: older.id, seenAt: 0)
        if isByList { desk.revoke(code.key.id) }
        desk.admission.take(
            Revocations(sequence: 1, members: [code.key.id], fleet: HomeComputer.root))
        #expect(desk.admits(older) == isByList)
    }
}
