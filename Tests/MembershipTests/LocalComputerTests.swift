import Discovery
import Identity
import Membership
import Platform
import Primitives
import Store
import Testing

/// Tests what joining and leaving do to a data directory without a running node.
final class LocalComputerTests {
    private let place: TemporaryDirectory
    private let root = NodeKeys(onlySigningWith: .zero)
    private let now = SystemClock.wallSeconds()
    private var list = MemberList()
    private let directory: DataDirectory
    private let computer: LocalComputer
    private var fleet: Fleet { Fleet(key: root.signingKey) }

    init() throws {
        let place = try TemporaryDirectory(prefix: "bored-membership")
        let directory = try DataDirectory(place.path)
        computer = try LocalComputer(directory, scope: .automatic) { _ in }
        self.directory = directory
        self.place = place
    }

    private func invite(age: UInt64 = 0) -> Invitation {
        let key = NodeKeys(onlySigningWith: Bytes32(SystemEntropy.bytes(32)))
        let (delegation, hints) = list.addCode(
            key, named: "", by: root, signer: root, lifetime: MemberList.codeLifetime, at: now - age
        )
        var code = Invitation(swarm: .fleet(fleet), addresses: [])
        (code.secret, code.delegation, code.hints, code.isHome) = (
            key.signingSeed, delegation, hints, true
        )
        return code
    }

    @Test func `a computer keeps its certificate, and not the code`() throws {
        try computer.change(.join(invite()))
        #expect(directory.invitation?.kind == .member(fleet) && directory.invitation?.secret == nil)
        #expect(
            MemberList(of: fleet, savedIn: directory).standing(of: try directory.keys().id)
                == .member)
    }

    @Test func `an expired code changes nothing`() {
        let code = invite(age: MemberList.codeLifetime)
        #expect(throws: MembershipError.codeExpired) {
            try self.computer.change(.join(code))
        }
        #expect(directory.invitation == nil)
    }

    @Test func `a computer that left while its node was off comes back at the first try`() throws {
        let code = invite()
        try computer.change(.join(code))
        let id = try directory.keys().id
        list.merge(MemberList(of: fleet, savedIn: directory))
        list.leave(id, at: now)
        for change in [.leave, SwarmChange.join(code)] { try computer.change(change) }
        list.merge(MemberList(of: fleet, savedIn: directory))
        #expect(list.standing(of: id) == .member)
    }

    @Test(arguments: [false, true])
    func `a revoked computer comes back with a new key`(wasTold: Bool) throws {
        let first = invite()
        try computer.change(.join(first))
        let old = try directory.keys().id
        list.merge(MemberList(of: fleet, savedIn: directory))
        list.revoke(old, at: now)
        if wasTold {
            try directory.keep(list, of: fleet, as: old)
            #expect(throws: MembershipError.codeRevoked) { try self.computer.change(.join(first)) }
        }
        try computer.change(.join(invite()))
        let new = try directory.keys().id
        #expect(new != old && directory.invitation?.certificate?.member == new)
    }

    @Test(
        arguments: [
            ([.leave], true, false), ([.leaveOwn], false, true), ([.leave, .leave], false, false),
        ] as [([SwarmChange], Bool, Bool)])
    func `a curated swarm is joined beside the fleet, and left before it`(
        changes: [SwarmChange], isInFleet: Bool, isLent: Bool
    ) throws {
        let curated = Invitation(
            swarm: .curated(CuratedSwarm(curator: root.signingKey)), addresses: [])
        for change in [.join(invite()), .join(curated)] + changes { try computer.change(change) }
        #expect(
            (directory.invitation != nil, computer.curated.invitation != nil) == (isInFleet, isLent)
        )
    }
}
