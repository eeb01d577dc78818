import Identity
import MeshNode
import Pieces
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// How nodes find each other, learn where they are, and part.
@Suite struct MeetingTests {
    @Test func `an address alone is enough, and both know each other's states`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        #expect(network.run(for: .seconds(2)) { first.knows(second) && second.knows(first) })
        #expect(first.has(second) && second.has(first))
        #expect(second.notes.contains(.met(first.id, first.address)))
        let roundTrip = second.node.roundTrip(to: first.id)?.milliseconds ?? 0
        #expect((10...40).contains(roundTrip))
    }

    @Test func `who knows one node comes to know all`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let others = (2...6).map { network.add($0, meeting: [first.address]) }
        let all = [first] + others
        let isWhole = network.run(for: .seconds(5)) {
            all.allSatisfy { one in all.allSatisfy { $0 === one || one.knows($0) } }
        }
        #expect(isWhole)
    }

    @Test func `a node that spares its line says so while it does, whatever keeps it from work`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        #expect(network.run(for: .seconds(2)) { first.knows(second) })
        for (presence, isSpared) in [
            (Presence.meteredLine, true), (.vehicleMoving, true), (.idle, false),
        ] {
            network.with(second) { node, outbox in
                node.setPresence(presence, at: network.now, into: &outbox)
                node.setLine(isSpared: isSpared, at: network.now, into: &outbox)
            }
            let isTold = network.run(for: .seconds(2)) {
                first.node.knownStates.contains {
                    $0.state.presence == presence && $0.record.isMetered == isSpared
                }
            }
            #expect(isTold, "\(presence)")
        }
    }

    @Test func `a node soon keeps whom it has met for a start without its first contacts`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let others = (2...4).map { network.add($0, meeting: [first.address]) }
        network.run(for: .seconds(6))
        for one in others { #expect(one.seeds.count == 3) }
    }

    @Test func `a first contact that is silent is asked again, more and more rarely`() {
        let network = NodeNetwork()
        let nobody = PeerAddress(10, 0, 0, 9, port: 4_000)
        let lonely = network.add(1, meeting: [nobody])
        let start = network.now
        network.run(for: .minutes(3))
        #expect(lonely.notes.contains(.bootstrapSilent(nobody)))
        #expect(lonely.node.peerCount == 0)
        let seconds = network.log.filter { $0.to == nobody }.map { $0.sentAt.since(start).seconds }
        let early = seconds.count { $0 < 30 }
        let late = seconds.count { $0 >= 150 }
        #expect(early > late && late > 0, "\(early) in the first half minute, \(late) in the last")
    }

    @Test func `a first contact that comes up later is found`() {
        let network = NodeNetwork()
        let place = PeerAddress(10, 0, 0, 2, port: 4_000)
        let early = network.add(1, meeting: [place])
        network.run(for: .seconds(40))
        let late = network.add(2)
        #expect(network.run(for: .seconds(40)) { early.knows(late) && late.knows(early) })
    }

    @Test func `who lost all its peers finds them again when the line is back`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        network.run(for: .seconds(3))
        network.cut = [second.address]
        let isAlone = network.run(for: .minutes(1)) {
            second.node.peerCount == 0 && !second.knows(first) && !first.knows(second)
        }
        #expect(isAlone)
        network.cut = []
        #expect(network.run(for: .minutes(1)) { first.knows(second) && second.knows(first) })
    }

    @Test func `seeds kept on disk are enough to come back without any address`() throws {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        network.run(for: .seconds(70))
        #expect(second.seeds.map(\.id) == [first.id])
        network.remove(second)
        let reborn = network.add(2, sequence: 2_000)
        let forged = NodeRecord(
            keys: .seeded(77, suite: .sodium), sequence: 1,
            addresses: [PeerAddress(10, 0, 0, 66, port: 1)])
        network.with(reborn) { $0.meet([forged] + second.seeds, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(5)) { reborn.knows(first) && first.knows(reborn) })
        #expect(!network.log.contains { $0.to == forged.addresses[0] })
    }

    @Test func `three who agree teach a node its address, and two don't`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        network.run(for: .seconds(3))
        let unaware = network.add(
            9, meeting: [first.address, second.address], isSilentOnAddress: true)
        network.run(for: .seconds(20))
        #expect(unaware.node.peerCount == 2)
        #expect(unaware.node.record.addresses.isEmpty)
        let third = network.add(3, meeting: [first.address])
        let hasLearned = network.run(for: .seconds(20)) {
            unaware.node.record.addresses == [unaware.address]
        }
        #expect(hasLearned && unaware.has(third))
        #expect(unaware.notes.contains(.addressLearned(unaware.address)))
        // Its peers hear of it.
        let isTold = network.run(for: .seconds(10)) {
            first.node.knownStates.contains {
                $0.state.id == unaware.id && $0.record.addresses == [unaware.address]
            }
        }
        #expect(isTold)
    }

    @Test func `who leaves is gone everywhere at once`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let (second, third) = (
            network.add(2, meeting: [first.address]), network.add(3, meeting: [first.address])
        )
        network.run(for: .seconds(3))
        #expect(first.knows(second) && third.knows(second))
        network.with(second) { $0.leave(at: network.now, into: &$1) }
        let isGone = network.run(for: .milliseconds(100)) {
            !first.knows(second) && !third.knows(second)
        }
        #expect(isGone)
        // The session's own goodbye comes behind the message's.
        network.run(for: .milliseconds(20))
        #expect(!first.has(second) && !third.has(second))
        let before = network.log.count { $0.from == second.address }
        network.run(for: .seconds(30))
        #expect(network.log.count { $0.from == second.address } == before)
    }

    @Test func `who vanishes is gone after a while, and the others keep each other`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let (second, third) = (
            network.add(2, meeting: [first.address]), network.add(3, meeting: [first.address])
        )
        network.run(for: .seconds(3))
        network.remove(second)
        #expect(network.run(for: .seconds(15)) { !first.knows(second) && !third.knows(second) })
        #expect(first.knows(third) && third.knows(first))
        #expect(first.notes.contains(.lost(second.id)))
    }

    @Test func `a visitor sees everybody and is seen in nobody's neighbourhood`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        network.run(for: .seconds(3))
        let visitor = network.add(8, meeting: [first.address], flags: .transient)
        #expect(network.run(for: .seconds(2)) { visitor.knows(first) && visitor.knows(second) })
        network.run(for: .seconds(10))
        #expect(!first.knows(visitor) && !second.knows(visitor))
    }

    @Test func `messages of no known kind are counted and change nothing`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let second = network.add(2, meeting: [first.address])
        network.run(for: .seconds(3))
        for bytes: [UInt8] in [[], [0], [0x0F, 1, 2], [0x99], [0xFF]] {
            network.with(first) {
                $0.receive(message: bytes, from: second.id, at: network.now, into: &$1)
            }
        }
        #expect(first.node.counters.unknownKinds == 5)
        #expect(first.knows(second) && first.has(second))
    }

    @Test(.slow) func `neighbours that name more models than are kept hide none that is wanted`() {
        let network = NodeNetwork()
        let first = network.add(1)
        var models: [Digest] = []
        for number in 2...40 as ClosedRange<UInt8> {
            let peer = network.add(number, meeting: [first.address])
            for model in 0..<8 {
                let manifest = ModelManifest(
                    name: "heard \(number) \(model)", license: "", layerCount: 4, hiddenSize: 4,
                    shape: [], pieces: network.model.manifest.pieces)
                models.append(manifest.digest)
                network.with(peer) {
                    $0.addModel(
                        SignedManifest(manifest, keys: peer.keys),
                        pieces: Array(repeating: .complete, count: NodeNetwork.layerCount + 1),
                        isServed: false, at: network.now, into: &$1)
                }
            }
            network.run(for: .milliseconds(500))
        }
        let heardCount = models.count { first.node.manifest($0) != nil }
        #expect(heardCount == 128)
        let holder = network.add(41, meeting: [first.address], layers: 4)
        network.run(for: .seconds(5)) { first.knows(holder) }
        network.with(first) {
            $0.findModel(.name("network"), isServed: false, at: network.now, into: &$1)
        }
        #expect(network.run(for: .seconds(10)) { first.found == [network.model] })
    }
}
