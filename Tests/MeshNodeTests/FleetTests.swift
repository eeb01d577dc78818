import Circle
import Foundation
import Identity
import MeshNode
import Pipelines
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing
import Trust

/// Swarms with a lock.
struct FleetTests {
    private let network = NodeNetwork()
    private let holder = NodeKeys.seeded(900, suite: .simulated)

    private func door(
        _ number: UInt8, region: String = "", until: UInt64 = 1_000, signer: NodeKeys? = nil
    ) -> FleetAdmission {
        let keys = NodeKeys.seeded(UInt64(number), suite: .simulated)
        return FleetAdmission(
            Fleet(key: holder.signingKey),
            certificate: Certificate(
                member: keys.id, region: region, until: until, fleet: signer ?? holder),
            member: keys, bearer: keys.id, calendarSeconds: 1)
    }

    private func add(_ number: UInt8, _ door: FleetAdmission?, meeting others: [Peer] = []) -> Peer
    {
        network.add(number, meeting: others.map(\.address), flags: [.patient]) {
            $0.sessions.door = door
        }
    }

    @Test func `certificates, passes and revocations have the bytes of another implementation`()
        throws
    {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let data = try Data(contentsOf: tests.appending(path: "Vectors/fleet.json"))
        let vectors = try JSONDecoder().decode([String: String].self, from: data)
        let seeds = (1...3).map { Bytes32([UInt8](repeating: UInt8($0), count: 32)) }
        let (fleet, member) = (
            NodeKeys(onlySigningWith: seeds[0]), NodeKeys(onlySigningWith: seeds[1])
        )
        let certificate = Certificate(
            member: member.id, region: "eu", until: 1_798_761_600, fleet: fleet)
        let door = FleetAdmission(
            Fleet(key: fleet.signingKey), certificate: certificate, member: member,
            bearer: NodeID(seeds[2]), calendarSeconds: 1)
        let list = Revocations(sequence: 7, members: [member.id], fleet: fleet)
        #expect(hexadecimal(certificate.encoded) == vectors["certificate"])
        #expect(hexadecimal(door.pass) == vectors["pass"])
        #expect("63" + hexadecimal(list.encoded) == vectors["revocations"])
        #expect(door.admits(door.pass, of: NodeID(seeds[2]))?.certificate == certificate)
        for index in door.pass.indices {
            var changed = door.pass
            changed[index] ^= 1
            #expect(door.admits(changed, of: NodeID(seeds[2])) == nil, "byte \(index)")
        }
    }

    @Test func `a gateway that hears from nobody blames its own connection`() {
        let car = network.add(1, layers: 4) { $0.sessions.door = door(1) }
        let gateway = network.add(2, meeting: [car.address]) {
            ($0.sessions.door, $0.circle.key) = (door(2), .fleet)
        }
        #expect(network.run(for: .seconds(20)) { gateway.node.manifest(network.digest) != nil })
        network.stop(car)
        let request = network.open(gateway, patience: .seconds(15))
        #expect(network.run(for: .minutes(2)) { gateway.failed[request] != nil })
        #expect(gateway.failed[request] == .noPeerResponds)
    }

    @Test func `members meet each other and nobody else, whoever calls`() {
        let first = add(1, door(1))
        let second = add(2, door(2), meeting: [first])
        let forged = door(4, signer: .seeded(901, suite: .simulated))
        // No pass, one of another key, another member's, and one that has ended.
        let others = [add(3, nil), add(4, forged), add(5, door(2)), add(6, door(6, until: 1))]
        for other in others {
            network.with(other) { $0.meet([first.address], at: network.now, into: &$1) }
            network.with(second) { $0.meet([other.node.record], at: network.now, into: &$1) }
        }
        network.run(for: .seconds(10))
        #expect(first.has(second) && first.node.peerCount == 1 && second.node.peerCount == 1)
        #expect(others.allSatisfy { $0.node.knownStates.isEmpty })
    }

    @Test func `a session ends with its certificate`() {
        let first = add(1, door(1))
        let second = add(2, door(2, until: 50), meeting: [first])
        #expect(network.run(for: .seconds(2)) { first.has(second) })
        network.with(first) { $0.setCalendar(seconds: 50, at: network.now, into: &$1) }
        #expect(!network.run(for: .seconds(30)) { first.has(second) })
    }

    @Test(.slow)
    func `who is revoked is shut out everywhere within a second, by the fleet's key alone`() {
        let first = add(1, door(1))
        let peers = [first] + (2...12).map { add($0, door($0), meeting: [first]) }
        network.run(for: .seconds(10))
        let lost = peers[5]
        func tell(by keys: NodeKeys) {
            let list = Revocations(sequence: 1, members: [lost.id], fleet: keys)
            network.with(first) {
                $0.receive(
                    message: [0x63] + list.encoded, from: peers[1].id, at: network.now, into: &$1)
            }
            network.run(for: .seconds(1))
        }
        tell(by: peers[1].keys)
        #expect(first.has(lost))
        tell(by: holder)
        #expect(!network.run(for: .seconds(30)) { peers.contains { $0.has(lost) } })
        #expect(!peers.contains { $0.knows(lost) })
        let late = add(20, door(20), meeting: [lost, first])
        network.run(for: .seconds(5))
        #expect(late.has(first) && !late.has(lost))
    }

    @Test func `a region is kept by certificates, and not by what nodes say`() {
        func add(_ number: UInt8, certified: String, layers: Int?, meeting: [Peer]) -> Peer {
            network.add(number, meeting: meeting.map(\.address), layers: layers) {
                $0.sessions.door = door(number, region: certified)
                ($0.region, $0.trust.region) = ("eu", "eu")
            }
        }
        let pretender = add(1, certified: "us", layers: 4, meeting: [])
        let entry = add(2, certified: "eu", layers: nil, meeting: [pretender])
        network.run(for: .seconds(10))
        let refused = network.open(entry)
        network.run(for: .seconds(3))
        #expect(entry.failed[refused] == .holdersNotAllowed([LayerRange(0, 4)]))
        let native = add(3, certified: "eu", layers: 4, meeting: [pretender])
        let served = network.open(entry, patience: .seconds(20))
        network.run(for: .seconds(20))
        #expect(entry.opened[served]?.map(\.node) == [native.id] && pretender.openCacheCount == 0)
    }
}
