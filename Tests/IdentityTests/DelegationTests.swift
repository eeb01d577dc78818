import Identity
import Primitives
import TestVectors
import Testing

/// What administrators and enrollment tokens can sign for a fleet, and what they can't.
@Suite struct DelegationTests {
    private static func keys(_ seed: UInt8) -> NodeKeys {
        NodeKeys(onlySigningWith: Bytes32(repeatElement(seed, count: 32)))
    }

    private let root = keys(1)
    private let member = keys(2)
    private var fleet: Fleet { Fleet(key: root.signingKey) }

    private func delegate(
        _ role: Delegation.Role, seed: UInt8 = 4, region: String = "", until: UInt64 = 1_000,
        by signer: NodeKeys? = nil
    ) -> Delegate {
        let keys = Self.keys(seed)
        return Delegate(
            keys,
            Delegation(
                to: keys.signingKey, role: role, region: region, until: until, fleet: signer ?? root
            ))
    }

    private func certificate(_ signer: any FleetSigner, region: String = "", until: UInt64 = 500)
        -> Certificate
    {
        Certificate(member: member.id, region: region, until: until, fleet: signer)
    }

    private func door(_ certificate: Certificate) -> FleetAdmission {
        FleetAdmission(
            fleet, certificate: certificate, member: member, bearer: member.id, calendarSeconds: 1)
    }

    @Test func `a delegate's certificate has the bytes of another implementation`() throws {
        let admin = delegate(.administrator, until: 1_900_000_000)
        let issued = certificate(admin, region: "eu", until: 1_798_761_600)
        #expect(try issued.encoded == ByteVectors("fleet.json")["delegatedCertificate"])
        let door = door(issued)
        let admitted = door.admits(payload: door.pass + [7], of: member.id)
        #expect(admitted?.0.certificate == issued && admitted?.rest == [7])
        for index in door.pass.indices {
            var changed = door.pass
            changed[index] ^= 1
            #expect(door.admits(payload: changed, of: member.id) == nil, "byte \(index)")
        }
    }

    @Test func `a delegate can't exceed its term, its region or its role`() {
        let (admin, token) = (delegate(.administrator), delegate(.enrollment, region: "eu"))
        #expect(certificate(admin, until: 2_000).until == 1_000)
        #expect(!certificate(Backdating(admin), until: 2_000).isOf(fleet, suite: .sodium))
        #expect(certificate(token, region: "eu").isOf(fleet, suite: .sodium))
        #expect(!certificate(token, region: "us").isOf(fleet, suite: .sodium))
        let second = delegate(.administrator, seed: 5, by: admin.keys)
        #expect(!certificate(second).isOf(fleet, suite: .sodium))
        for (signer, sequence, isValid) in [
            (admin, 9, true), (admin, 1_001, false), (token, 9, false),
        ] {
            let list = Revocations(sequence: UInt64(sequence), members: [member.id], fleet: signer)
            #expect(
                (try? Revocations(decoding: list.encoded))?.isOf(fleet, suite: .sodium) == isValid)
        }
    }

    /// A delegate that hides its term from the code that would keep a certificate within it.
    private struct Backdating: FleetSigner {
        let delegate: Delegate
        init(_ delegate: Delegate) { self.delegate = delegate }
        var delegation: Delegation? { nil }
        func signForFleet(_ message: [UInt8]) -> FleetSignature { delegate.signForFleet(message) }
    }

    @Test func `revoking a delegate ends its certificates and its say`() {
        let admin = delegate(.administrator)
        var door = door(certificate(admin))
        #expect(door.admits(door.pass, of: member.id) != nil)
        door.take(Revocations(sequence: 1, members: [admin.keys.id], fleet: root))
        #expect(door.admits(door.pass, of: member.id) == nil)
        let isTaken = door.take(Revocations(sequence: 2, members: [member.id], fleet: admin))
        let isRenewed = door.renew(certificate(root, until: 501))
        #expect(!isTaken && isRenewed && door.admits(door.pass, of: member.id) != nil)
    }

    @Test func `a renewal never shortens a membership, and never comes from a token`() {
        let (admin, token) = (delegate(.administrator), delegate(.enrollment, seed: 5))
        var door = door(certificate(root))
        let stranger = Certificate(member: root.id, region: "", until: 900, fleet: root)
        let refused = [
            certificate(root, until: 499), certificate(admin), certificate(token, until: 900),
            certificate(Self.keys(9), until: 900), stranger,
        ]
        #expect(!refused.contains { door.renew($0) })
        let isRenewed = door.renew(certificate(admin, until: 501))
        #expect(isRenewed && door.certificate.until == 501)
        // Equal certificates of two issuers must not replace each other in turn.
        #expect(!certificate(root, until: 501).renews(door.certificate))
        #expect(certificate(admin, until: 100).renews(certificate(token)))
    }
}
