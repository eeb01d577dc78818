import Identity
import Policies
import Primitives
import Testing
import Wire

/// Tests how one member reacts to revocations and renewed certificates.
struct MembershipCoreTests {
    private static let root = NodeKeys.seeded(900, suite: .simulated)
    private static let own = NodeKeys.seeded(1, suite: .simulated)
    private let peer = NodeKeys.seeded(2, suite: .simulated).id
    private let absent = NodeKeys.seeded(3, suite: .simulated).id
    private var core = MembershipCore()
    private var admission: FleetAdmission? = FleetAdmission(
        Fleet(key: root.signingKey), certificate: certificate(own.id, until: 100), member: own,
        bearer: own.id, calendarSeconds: 1)

    private static func certificate(_ member: NodeID, until: UInt64, by signer: NodeKeys = root)
        -> Certificate
    {
        Certificate(member: member, region: "", until: until, fleet: signer)
    }

    private func message(_ certificate: Certificate) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(MessageKind.certificates.rawValue)
        writer.writeBlob(certificate.encoded)
        return writer.bytes
    }

    private mutating func receive(_ bytes: [UInt8]) -> [MembershipEvent] {
        core.receive(bytes, from: peer, presenting: Self.certificate(peer, until: 100), &admission)
    }

    @Test mutating func `a revocation is passed on once, before any session ends`() {
        let list = Revocations(sequence: 1, members: [absent], fleet: Self.root)
        let bytes = [MessageKind.revocations.rawValue] + list.encoded
        let (first, second) = (receive(bytes), receive(bytes))
        #expect(
            first == [.keepRevocations(list), .broadcast(bytes, except: peer), .disconnectRevoked])
        #expect(second.isEmpty)
        let greeting = core.peerEstablished(peer, presenting: nil, admission)
        #expect(greeting == [.send(bytes, to: peer)])
    }

    @Test mutating func `a member saves its own renewal and shows it to every peer`() {
        let renewed = Self.certificate(Self.own.id, until: 200)
        let events = receive(message(renewed))
        #expect(events == [.keepCertificate(renewed), .broadcast(message(renewed), except: nil)])
        #expect(admission?.certificate == renewed)
    }

    @Test mutating func `an absent member gets its renewal only if it presents an older one`() {
        let renewed = Self.certificate(absent, until: 200)
        let events = receive(message(renewed))
        #expect(events == [.renewalsArrived])
        let old = Self.certificate(absent, until: 100)
        #expect(
            core.peerEstablished(absent, presenting: old, admission)
                == [.send(message(renewed), to: absent)])
        #expect(core.peerEstablished(absent, presenting: renewed, admission).isEmpty)
    }

    @Test mutating func `forged and truncated messages change nothing`() {
        let list = Revocations(sequence: 1, members: [absent], fleet: Self.own)
        let messages = [
            [MessageKind.revocations.rawValue] + list.encoded, [MessageKind.revocations.rawValue],
            message(Self.certificate(Self.own.id, until: 200, by: Self.own)),
            message(Self.certificate(absent, until: 200, by: Self.own)),
            Array(message(Self.certificate(absent, until: 200)).dropLast()),
        ]
        let events = messages.flatMap { receive($0) }
        #expect(events.isEmpty)
        #expect(admission?.certificate.until == 100 && admission?.revocations.sequence == 0)
    }
}
