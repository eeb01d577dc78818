import Identity
import MeshNode
import Primitives
import Sessions
import TestNetwork
import Testing

/// Renews fleet certificates over the mesh, in virtual time.
struct RenewalTests {
    private let network = NodeNetwork()
    private let root = NodeKeys.seeded(900, suite: .simulated)

    private var admin: Delegate {
        let keys = NodeKeys.seeded(901, suite: .simulated)
        return Delegate(
            keys, Delegation(to: keys.signingKey, role: .administrator, until: 9_000, fleet: root))
    }

    private func certificate(_ number: UInt8, until: UInt64, by signer: any FleetSigner)
        -> Certificate
    {
        let id = NodeKeys.seeded(UInt64(number), suite: .simulated).id
        return Certificate(member: id, region: "", until: until, fleet: signer)
    }

    private func add(_ number: UInt8, until: UInt64, by signer: any FleetSigner, _ others: [Peer])
        -> Peer
    {
        let keys = NodeKeys.seeded(UInt64(number), suite: .simulated)
        let door = FleetAdmission(
            Fleet(key: root.signingKey), certificate: certificate(number, until: until, by: signer),
            member: keys, bearer: keys.id, calendarSeconds: 1)
        return network.add(number, meeting: others.map(\.address), flags: [.patient]) {
            $0.sessions.door = door
        }
    }

    @Test func `sessions outlast the old certificate without a new handshake`() {
        let first = add(1, until: 1_000, by: admin, [])
        let second = add(2, until: 50, by: root, [first])
        let third = add(3, until: 1_000, by: root, [first, second])
        #expect(network.run(for: .seconds(5)) { first.has(second) && third.has(second) })
        let (renewed, id) = (certificate(2, until: 500, by: admin), second.node.id)
        network.with(first) { $0.send([renewed], to: id, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(1)) { third.node.certificate(of: id) == renewed })
        for peer in [first, second, third] {
            network.with(peer) { $0.setCalendar(seconds: 60, at: network.now, into: &$1) }
        }
        #expect(second.node.ownCertificate == renewed && first.has(second) && third.has(second))
    }

    @Test func `a member that was offline gets its certificate from a peer, unless it is forged`() {
        let first = add(1, until: 1_000, by: root, [])
        let second = add(2, until: 1_000, by: root, [first])
        #expect(network.run(for: .seconds(2)) { first.has(second) })
        let (renewed, id) = (certificate(3, until: 500, by: admin), second.node.id)
        let forged = certificate(3, until: 900, by: NodeKeys.seeded(7, suite: .simulated))
        network.with(first) { $0.send([forged, renewed], to: id, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        let late = add(3, until: 50, by: root, [second])
        #expect(network.run(for: .seconds(2)) { late.node.ownCertificate == renewed })
    }
}
