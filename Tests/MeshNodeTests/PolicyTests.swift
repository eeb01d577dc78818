import Circle
import Foundation
import Identity
import MeshNode
import Pipelines
import Policies
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing
import Wire

/// Tests how whole nodes spread and obey their fleet's policy.
@Suite struct PolicyTests {
    // Layers of a little over 1 MiB, because nodes announce their memory in whole mebibytes.
    private static let old = PieceModel(name: "old", layerCount: 4, wholeChunkCount: 4)
    private static let new = PieceModel(name: "new", layerCount: 4, wholeChunkCount: 4)
    private let old = Self.old
    private let new = Self.new
    private let network = DiskNetwork([Self.old, Self.new])
    private let holder = NodeKeys.seeded(90_000, suite: .simulated)

    /// Adds a member with memory for `layerCount` layers. The first one has both models on disk.
    @discardableResult
    private func member(layerCount: Int = 4, _ change: (inout NodeSettings) -> Void = { _ in })
        -> Int
    {
        let keys = NodeKeys.seeded(UInt64(network.nodes.count) + 1, suite: .simulated)
        let index = network.add { settings in
            settings.sessions.door = FleetAdmission(
                Fleet(key: holder.signingKey),
                certificate: Certificate(member: keys.id, region: "", until: 9, fleet: holder),
                member: keys, bearer: keys.id, calendarSeconds: 1)
            (settings.circle.key, settings.circle.name) = (.fleet, "member")
            settings.memoryByteCount = UInt64(layerCount + 1) << 20
            change(&settings)
        }
        for model in [old, new] where index == 0 {
            network.nodes[0].disk.formUnion(model.pieces.map(\.root))
            network.nodes[0].manifests.append(model.signed)
        }
        return index
    }

    private func rules(_ models: PieceModel...) -> NodeRules {
        var rules = NodeRules()
        rules.models = models.map { NodeRules.Model($0.digest) }
        return rules
    }

    private func publish(_ rollout: Rollout, at index: Int = 0) {
        let policy = SignedPolicy(
            sequence: (network.nodes[index].node.policy?.sequence ?? 0) + 1, payment: nil,
            rules: rollout.encoded, fleet: holder)
        network.act(index) { node, now, outbox in node.publish(policy, at: now, into: &outbox) }
    }

    private func holderCounts(of model: PieceModel) -> [Int] {
        (0..<4).map { layer in
            network.nodes.count { $0.loaded[model.digest]?.contains(layer) == true }
        }
    }

    /// Keeps a request open for three seconds. Returns whether it had a chain all the time.
    private func prompt(_ model: PieceModel, from index: Int) -> Bool {
        let host = network.nodes[index]
        var ids: [RequestID] = []
        network.act(index) { node, now, outbox in
            ids.append(
                node.openRequest(
                    model: model.digest, positionLimit: 8, patience: .seconds(1), at: now,
                    into: &outbox))
        }
        network.run(for: .seconds(3))
        let isRunning = host.opened[ids[0]] != nil && host.ended[ids[0]] == nil
        network.act(index) { node, now, outbox in node.closeRequest(ids[0], at: now, into: &outbox)
        }
        return isRunning
    }

    /// `BORED_TEST_FLEET_SIZE` runs this test with another number of nodes.
    @Test(.slow) func `a policy reaches 99 percent of a fleet within a minute`() {
        let size = ProcessInfo.processInfo.environment["BORED_TEST_FLEET_SIZE"]
        let count = size.flatMap { Int($0) } ?? 100
        network.link = SimulatedLink(
            latency: .milliseconds(60), jitter: .milliseconds(20), lossPerMillion: 20_000)
        for _ in 0..<count {
            member()
            network.run(for: .milliseconds(50))
        }
        network.run(for: .seconds(5))
        publish(Rollout(), at: count - 1)
        let time = network.run(atMost: .minutes(1)) {
            network.nodes.count { $0.node.policy != nil } * 100 >= count * 99
        }
        #expect(time != nil)
        if size != nil {
            print("99% of \(count) nodes had the policy after \(time?.seconds ?? 0) s")
        }
    }

    @Test(.slow)
    func `a model change fails no prompt, and the former model goes once it is unused`() {
        for _ in 0..<3 { member() }
        let entry = member(layerCount: 0) { $0.circle.takesModels = false }
        publish(Rollout(current: rules(old)))
        network.run(for: .seconds(15))
        network.loadTime = .seconds(50)
        publish(Rollout(current: rules(new)))
        // Even unused, the former model outlasts the loading of its replacement.
        network.run(for: .seconds(45))
        #expect(holderCounts(of: new).contains(0) && !holderCounts(of: old).contains(0))
        #expect((0..<30).allSatisfy { _ in prompt(old, from: entry) })
        #expect(prompt(new, from: entry))
        #expect(network.run(for: .minutes(5)) { holderCounts(of: old) == [0, 0, 0, 0] })
        #expect(prompt(new, from: entry) && network.nodes[entry].disk.isEmpty)
        #expect(network.nodes[entry].node.memberStatus?.overrides == .models)
    }

    @Test func `a former model gives way if its replacement does not fit beside it`() {
        for _ in 0..<2 { member(layerCount: 2) }
        for model in [old, new] {
            publish(Rollout(current: rules(model)))
            #expect(network.run(for: .seconds(90)) { !holderCounts(of: model).contains(0) })
        }
    }

    @Test func `replica counts divide the memory between models`() {
        for _ in 0..<4 { member() }
        for counts in [[3, 1], [1, 3]] {
            var wanted = rules(old, new)
            (wanted.models[0].replicaCount, wanted.models[1].replicaCount) = (counts[0], counts[1])
            publish(Rollout(current: wanted))
            let isMet = network.run(for: .minutes(4)) {
                [old, new].map { holderCounts(of: $0).min() } == counts
            }
            #expect(isMet, "\(holderCounts(of: old)) and \(holderCounts(of: new))")
        }
    }

    @Test func `the lower memory limit counts, and lifting the fleet's restores the owner's`() {
        let hosts = [member(), member(layerCount: 1)].map { network.nodes[$0] }
        var wanted = rules(old)
        for (mebibytes, layerCounts) in [(9, [4, 1]), (3, [2, 1]), (1, [0, 0]), (9, [4, 1])] {
            wanted.memoryByteLimit = UInt64(mebibytes) << 20
            publish(Rollout(current: wanted))
            network.run(for: .seconds(20))
            #expect(hosts.map { $0.loaded[old.digest]?.count ?? 0 } == layerCounts)
            #expect(hosts[0].node.ownState.memoryMebibytes == min(5, mebibytes))
            #expect(hosts[1].node.memberStatus?.overrides == (mebibytes > 2 ? .memory : []))
        }
    }

    @Test func `a staged rollout leaves the other nodes on the previous rules`() {
        for _ in 0..<8 { member() }
        var rollout = Rollout(percent: 50)
        (rollout.current.memoryByteLimit, rollout.previous.memoryByteLimit) = (2 << 20, 3 << 20)
        publish(rollout)
        let client = network.nodes[member { $0.flags = [.transient] }]
        client.node.beginStatusPoll()
        network.run(for: .seconds(5))
        let included = network.nodes.prefix(8).map { rollout.includes($0.node.id) }
        #expect(Set(included).count == 2)
        #expect(
            network.nodes.prefix(8).map { $0.node.ownState.memoryMebibytes }
                == included.map { $0 ? 2 : 3 })
        let reports = client.node.memberReports
        #expect(client.node.policy?.sequence == 1 && !reports.isEmpty)
        #expect(
            reports.allSatisfy { $0.status?.followsPreviousRules == !rollout.includes($0.node) })
    }
}
