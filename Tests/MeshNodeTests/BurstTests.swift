import Gossip
import Identity
import MeshNode
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

struct BurstTests {
    /// A peer that becomes a link and breaks it again leaves a line for the log each time.
    @Test func `a burst of log lines neither ends a node nor takes the room of its work`() throws {
        let network = NodeNetwork()
        let peer = network.add(1)
        let address = PeerAddress(10, 9, 9, 9, port: 9)
        var intruder = try Intruder(address, meeting: peer, in: network)
        // The session stands with the first packet under its keys: a ping.
        give(intruder.packet([1]), from: address, to: peer, in: network)
        let probe = GossipMessage.probe(
            number: 1, isNeighbor: true, sequence: 0, links: [], far: []
        ).encoded()
        var state = NodeState(id: intruder.keys.id, sequence: 1)
        state.presence = .leaving
        let leave = GossipMessage.leave(
            SignedState(state, record: intruder.record, keys: intruder.keys))
        var now = network.now
        for _ in 0..<2 * Limits.nodeEffectCount {
            // As fast as the log takes lines for good.
            now = now + Limits.peerNotes.interval
            for message in [probe, leave.encoded()] {
                peer.node.receive(
                    message: message, from: intruder.keys.id, at: now, into: &network.outbox)
                network.outbox.drain { _, _ in }
            }
        }
        let isCrowded = peer.node.isCrowded
        #expect(isCrowded)
        var count = 0
        while let effect = peer.node.nextEffect() {
            if case .event(.note(.lost(intruder.keys.id))) = effect { count += 1 }
        }
        #expect(count > 1_000 && count <= Limits.nodeEffectCount / 2 + 1)
    }

    @Test(.slow) func `nodes that trade one neighbor for another log no loss`() {
        let network = NodeNetwork()
        let peers = (1...24).map { network.add($0) }
        for peer in peers.dropFirst() {
            network.with(peer) { $0.meet([peers[0].address], at: network.now, into: &$1) }
        }
        network.run(for: .seconds(20))
        #expect(peers[1].knows(peers[23]))
        #expect(!peers.flatMap(\.notes).contains { if case .lost = $0 { true } else { false } })
    }
}
