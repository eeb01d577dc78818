import Gossip
import Identity
import MeshNode
import Primitives
import TestNetwork
import Testing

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
        var now = network.now
        for _ in 0..<2 * Limits.nodeEffectCount {
            // As fast as the log takes lines for good.
            now = now + Limits.peerNotes.interval
            for message in [probe, GossipMessage.disconnect.encoded()] {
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
}
