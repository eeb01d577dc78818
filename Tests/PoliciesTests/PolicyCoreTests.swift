import Identity
import Policies
import Primitives
import TestNetwork
import Testing
import Wire

/// A fleet member's policy core in a virtual network.
private final class Member: NetworkNode<NodeID> {
    var core: PolicyCore

    init(_ core: PolicyCore, id: NodeID) {
        self.core = core
        super.init(address: id)
    }

    override var nextDeadline: Instant { core.nextDeadline }
}

/// Policy cores that exchange messages in virtual time, 50 ms apart.
private final class Members: VirtualNetwork<NodeID, Member> {
    static let holder = NodeKeys.seeded(900, suite: .simulated)
    private var outgoing = MessageQueue()

    init(count: Int) {
        super.init(seed: 1)
        link = SimulatedLink(latency: .milliseconds(50))
        let core = PolicyCore(fleet: Fleet(key: Self.holder.signingKey), suite: .simulated)
        for _ in 0..<count { nodes.append(Member(core, id: NodeID(Bytes32(random: &random)))) }
    }

    func connect(_ one: Int, _ other: Int) {
        for (from, to) in [(one, other), (other, one)] {
            nodes[from].core.peerEstablished(nodes[to].address, into: &outgoing)
            send(&outgoing, from: nodes[from])
        }
    }

    override func receive(_ packet: Packet, at member: Member) {
        member.core.receive(packet.bytes, from: packet.from, at: now, into: &outgoing)
        send(&outgoing, from: member)
    }

    override func fire(_ member: Member) {
        member.core.fire(at: now, into: &outgoing)
        send(&outgoing, from: member)
    }
}

/// Tests how a fleet's policy spreads.
@Suite struct PolicyCoreTests {
    private func policy(_ sequence: UInt64, rules: [UInt8] = [], by signer: NodeKeys? = nil)
        -> SignedPolicy
    {
        SignedPolicy(
            sequence: sequence, payment: nil, rules: rules, fleet: signer ?? Members.holder)
    }

    @Test func `all members end with the highest sequence, then the highest digest`() {
        let members = Members(count: 80)
        let rivals = [policy(1), policy(2, rules: [1]), policy(2, rules: [2])]
        for (index, rival) in rivals.enumerated() {
            members.nodes[index + 1].core.offer(rival, at: members.now)
        }
        // The hub has more peers than it tells at once.
        for index in 1..<80 { members.connect(0, index) }
        members.run(for: .seconds(2))
        let best = rivals.max { PolicyVersion(of: $0) < PolicyVersion(of: $1) }
        #expect(best?.sequence == 2 && members.nodes.allSatisfy { $0.core.policy == best })
        #expect(members.nodes[0].core.agreeingPeerCount == 79)
        #expect(members.nodes.allSatisfy { $0.core.nextDeadline == .never })
    }

    @Test func `a member downloads a policy once, however many peers have it`() {
        let members = Members(count: 9)
        var copyCount = 0
        members.filter = { packet in
            if packet.bytes[0] == MessageKind.policy.rawValue { copyCount += 1 }
            return true
        }
        for index in 1..<9 {
            members.nodes[index].core.offer(policy(1), at: members.now)
            members.connect(0, index)
        }
        #expect(members.nodes[0].core.isCatchingUp)
        members.run(for: .seconds(10))
        #expect(copyCount == 1 && !members.nodes[0].core.isCatchingUp)
    }

    @Test func `a false claim, a foreign key and garbage keep no real policy out`() {
        let members = Members(count: 3)
        let (own, liar) = (members.nodes[0], members.nodes[1])
        members.connect(0, 1)
        members.connect(0, 2)
        liar.isUp = false
        let forged = policy(99, by: .seeded(901, suite: .simulated))
        let lies: [PolicyMessage] = [.policy(forged), .version(PolicyVersion(of: forged))]
        for bytes in lies.map(\.encoded) + [[MessageKind.policyVersion.rawValue, 1]] {
            members.send(bytes, from: liar.address, to: own.address)
        }
        members.run(for: .seconds(1))
        members.nodes[2].core.offer(policy(1), at: members.now)
        members.run(for: Limits.policyAnswerTime)
        #expect(own.core.policy == policy(1))
        #expect(own.core.counters.forged == 1 && own.core.counters.malformed == 1)
        members.run(for: .minutes(1))
        #expect(own.core.nextDeadline == .never)
    }

    @Test func `a revoked administrator's policy is set aside, and not passed on`() {
        let (members, keys) = (Members(count: 3), NodeKeys.seeded(901, suite: .simulated))
        let term = Delegation(
            to: keys.signingKey, role: .administrator, until: .max, fleet: Members.holder)
        let late = SignedPolicy(sequence: 1, payment: nil, rules: [], fleet: Delegate(keys, term))
        members.nodes[0].core.offer(late, at: members.now)
        members.nodes[1].core.revokedIDs = [term.id]
        for index in [0, 2] { members.connect(1, index) }
        members.run(for: .seconds(10))
        #expect(members.nodes[1].core.refused == late && members.nodes[1].core.isBehind)
        #expect(members.nodes.dropFirst().allSatisfy { $0.core.policy == nil })
    }
}
