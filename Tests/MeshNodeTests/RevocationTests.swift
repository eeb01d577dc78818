import Identity
import MeshNode
import Primitives
import Sessions
import TestNetwork
import Testing

/// Tests that a fleet's revocations are final and cover nodes as well as certificates.
struct RevocationTests {
    private let network = NodeNetwork()
    private let holder = NodeKeys.seeded(900, suite: .simulated)

    /// Adds a node that presents the certificate of an invite code, whose ID differs from its own.
    private func add(_ number: UInt8, meeting others: [Peer] = []) -> Peer {
        let member = invited(number)
        let door = FleetAdmission(
            Fleet(key: holder.signingKey),
            certificate: Certificate(member: member.id, region: "", until: 1_000, fleet: holder),
            member: member, bearer: NodeKeys.seeded(UInt64(number), suite: .simulated).id,
            calendarSeconds: 1)
        return network.add(number, meeting: others.map(\.address), flags: [.patient]) {
            $0.sessions.door = door
        }
    }

    private func invited(_ number: UInt8) -> NodeKeys {
        .seeded(100 + UInt64(number), suite: .simulated)
    }

    private func publish(_ members: [NodeID], sequence: UInt64, at peer: Peer) {
        let list = Revocations(sequence: sequence, members: members, fleet: holder)
        network.with(peer) { $0.publish(list, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
    }

    @Test func `a newer list that omits a revoked member does not let it back in`() {
        let first = add(1)
        let stolen = add(2)
        publish([invited(2).id], sequence: 5, at: first)
        // This node has only ever seen the list from the restored backup.
        let restored = add(3)
        publish([invited(9).id], sequence: 6, at: restored)
        network.with(restored) { $0.meet([first.address], at: network.now, into: &$1) }
        network.run(for: .seconds(2))
        network.with(stolen) {
            $0.meet([first.address, restored.address], at: network.now, into: &$1)
        }
        network.run(for: .seconds(5))
        #expect(first.has(restored) && stolen.node.peerCount == 0)
        for peer in [first, restored] {
            #expect(peer.node.revocations.lists.map(\.sequence) == [6, 5])
        }
        publish([invited(2).id, invited(9).id], sequence: 7, at: restored)
        #expect(first.node.revocations.lists.map(\.sequence) == [7])
    }

    @Test func `a node that is revoked by its own ID is shut out, and is told`() {
        let first = add(1)
        let van = add(2, meeting: [first])
        #expect(network.run(for: .seconds(2)) { first.has(van) })
        network.run(for: .seconds(1))
        publish([van.id], sequence: 1, at: first)
        #expect(!network.run(for: .seconds(30)) { first.has(van) })
        #expect(van.node.revocations.members == [van.id])
    }

    @Test func `only a limited number of lists is kept, and a dropped one is not news again`() {
        let lists = (1...UInt8(Limits.revocationListCount + 1)).map {
            Revocations(sequence: UInt64($0), members: [invited($0).id], fleet: holder)
        }
        var history = RevocationHistory(lists)
        #expect(history.lists == lists.dropFirst().reversed())
        let isNews = history.add(lists[0])
        #expect(!isNews)
    }
}
