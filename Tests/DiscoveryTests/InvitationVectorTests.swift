import Discovery
import Identity
import Primitives
import TestVectors
import Testing

/// Compares invite codes with those that `Tests/Vectors/invitations.py` wrote from Protocol.md.
struct InvitationVectorTests {
    private let address = PeerAddress(192, 168, 1, 20, port: 7_777)

    private func code(_ name: String) throws -> String {
        try #require(VectorFiles.load([String: String].self, "invitations.json")[name])
    }

    private func keys(_ byte: UInt8) -> NodeKeys {
        NodeKeys(onlySigningWith: Bytes32(Array(repeating: byte, count: 32)))
    }

    @Test func `each kind of code has the text that another implementation writes`() throws {
        let (fleet, member, delegate) = (keys(1), keys(2), keys(4))
        let until: UInt64 = 4_102_444_800
        let guest = Invitation(swarm: "public", addresses: [address])
        var circle = Invitation(
            swarm: "home",
            addresses: [address, PeerAddress(high: 0x2001_0DB8 << 32, low: 0x42, port: 443)])
        circle.circleSecret = Array(0..<16)

        let plain = Invitation(swarm: .fleet(Fleet(key: fleet.signingKey)), addresses: [address])
        var admission = plain
        admission.memberName = "Zo\u{EB}"
        admission.certificate = Certificate(
            member: member.id, region: "eu", until: until, fleet: fleet)
        var fleetInvite = admission
        fleetInvite.secret = member.signingSeed

        var enrollment = plain
        enrollment.secret = delegate.signingSeed
        enrollment.delegation = Delegation(
            to: delegate.signingKey, role: .enrollment, region: "eu", until: until, fleet: fleet)
        var home = enrollment
        home.isHome = true
        var administrator = Invitation(swarm: plain.swarm, addresses: [])
        (administrator.secret, administrator.memberName) = (delegate.signingSeed, "vans")
        administrator.delegation = Delegation(
            to: delegate.signingKey, role: .administrator, until: until, fleet: fleet)

        for (name, invitation) in [
            ("guest", guest), ("circle", circle), ("fleetInvite", fleetInvite),
            ("admission", admission), ("enrollment", enrollment), ("administrator", administrator),
            ("home", home),
        ] {
            let text = try code(name)
            #expect(invitation.text == text, "\(name)")
            #expect(try Invitation(in: text) == invitation, "\(name)")
        }
    }

    @Test(arguments: ["unknownTag", "repeatedTag", "ignoredName"])
    func `unknown, replaced and unprintable fields have no effect`(name: String) throws {
        #expect(try Invitation(in: code(name)) == Invitation(swarm: "public", addresses: [address]))
    }

    @Test(arguments: [
        "invalidVersion", "invalidChecksum", "invalidSwarm", "invalidAddress",
        "invalidCircleSecret", "invalidRole",
    ])
    func `a code that breaks the format is rejected`(name: String) throws {
        let text = try code(name)
        let expected: InvitationError = name == "invalidVersion" ? .unknownVersion : .damaged
        #expect(throws: expected) { try Invitation(in: text) }
    }
}
