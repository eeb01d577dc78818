import Identity
import Policies
import Primitives
import TestVectors
import Testing
import Wire

private func filled(_ byte: UInt8) -> Bytes32 { Bytes32([UInt8](repeating: byte, count: 32)) }

/// Tests the encoding of policies and status reports, and the choice of nodes in a rollout.
@Suite struct PolicyFormatTests {
    private func rules(threads: Int) -> NodeRules {
        var rules = NodeRules()
        rules.threadLimit = threads
        return rules
    }

    @Test func `messages have the bytes of another implementation`() throws {
        var current = rules(threads: 4)
        current.models = [.init(Digest(filled(3)), replicaCount: 3)]
        (current.hours, current.memoryByteLimit) = ([.init(start: 1_320, end: 420)], 8 << 30)
        let rollout = Rollout(current: current, percent: 25)
        var terms = try PaymentPlan(
            currency: "EUR", price: 20_000, payout: 14_000, gateways: [NodeID(filled(2))],
            servesOnlyGateways: true
        ).applied(to: nil, on: #require(CalendarDay("2027-01-01")))
        terms.details = nil
        let policy = SignedPolicy(
            sequence: 7, payment: terms, rules: rollout.encoded,
            fleet: NodeKeys(onlySigningWith: filled(1)))
        var status = MemberStatus()
        (status.name, status.presence, status.policySequence) = ("Zoë's van", .paused, 7)
        (status.followsPreviousRules, status.overrides) = (true, [.hours, .memory])
        (status.milliunits, status.tokenCount) = (1_500, 300)
        (status.requestCount, status.failureCount) = (12, 1)
        status.models = [.init(Digest(filled(3)), name: "tiny", layers: LayerRange(2, 5))]
        let messages: [String: PolicyMessage] = [
            "policyVersion": .version(PolicyVersion(of: policy)), "askPolicy": .askPolicy,
            "policy": .policy(policy), "askStatus": .askStatus, "status": .status(status),
        ]
        let vectors = try ByteVectors("policies.json")
        #expect(vectors.table == messages.mapValues(\.encoded))
        #expect(try vectors.table.mapValues { try PolicyMessage(decoding: $0) } == messages)
        #expect(try Rollout(decoding: policy.rules + [9, 9]) == rollout)
    }

    @Test func `a damaged message is rejected or decoded, and never traps`() throws {
        for bytes in try ByteVectors("policies.json").table.values {
            for index in bytes.indices {
                for value: UInt8? in [0, 0x7F, 0xFF, nil] {
                    var damaged = bytes
                    if let value {
                        damaged[index] = value
                    } else {
                        damaged.removeSubrange(index...)
                    }
                    guard case .policy(let policy) = try? PolicyMessage(decoding: damaged),
                        let rollout = try? Rollout(decoding: policy.rules)
                    else { continue }
                    #expect(rollout.current.hours.allSatisfy { max($0.start, $0.end) < 1_440 })
                }
            }
        }
    }

    @Test func `a rollout includes its share of the nodes, and keeps them as it grows`() {
        var random = SeededRandom(seed: 1)
        let nodes = (0..<2_000).map { _ in NodeID(Bytes32(random: &random)) }
        let stages = [0, 10, 50, 100].map { Set(nodes.filter(Rollout(percent: $0).includes)) }
        #expect(stages[0].isEmpty && stages[3].count == nodes.count)
        #expect((160...240).contains(stages[1].count) && (920...1_080).contains(stages[2].count))
        #expect(stages[1].isSubset(of: stages[2]))
    }

    @Test func `the previous rules are the last that were rolled out completely`() {
        let (good, bad, fixed) = (rules(threads: 1), rules(threads: 2), rules(threads: 3))
        let staged = Rollout().advanced(to: good, percent: 100).advanced(to: bad, percent: 10)
        #expect(staged == Rollout(current: bad, previous: good, percent: 10))
        #expect(staged.rolledBack == Rollout(current: good, previous: bad))
        let done = staged.advanced(to: fixed, percent: 50).advanced(to: fixed, percent: 100)
        #expect(done == Rollout(current: fixed, previous: good))
        #expect(done.advanced(to: fixed, percent: 100) == done)
    }
}
