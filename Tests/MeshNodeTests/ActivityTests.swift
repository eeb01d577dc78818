import Circle
import Identity
import MeshNode
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

/// What an observer learns by watching four nodes that each hold half of a model.
@Suite struct ActivityTests {
    private let network = NodeNetwork()
    private var holders: [Peer] = []
    private let entry: Peer
    private let member: Peer
    private let stranger: Peer
    private let request: RequestID

    init() {
        let key = CircleKey.secret(Array(repeating: 7, count: 16))
        for number: UInt8 in 1...4 {
            let known = holders.prefix(1).map(\.address)
            holders.append(network.add(number, meeting: known, layers: 2) { $0.circle.key = key })
            network.run(for: .seconds(10))
        }
        let known = holders.map(\.address)
        entry = network.add(20, meeting: known)
        member = network.add(21, meeting: known, flags: [.transient]) { $0.circle.key = key }
        stranger = network.add(22, meeting: known, flags: [.transient])
        network.run(for: .seconds(3))
        request = network.open(entry, patience: .seconds(20))
        network.run(for: .seconds(1))
    }

    private func watch(as observer: Peer) {
        network.with(observer) { $0.watch(holders.map(\.id), at: network.now, into: &$1) }
        network.run(for: .seconds(1))
    }

    private func stages(on node: NodeID) -> [StageActivity]? {
        member.node.watched[node]?.activity?.stages
    }

    private func step(_ positions: Range<Int>) {
        let count = entry.done.count
        network.with(entry) {
            _ = $0.step(
                request, position: positions.lowerBound, rowCount: positions.count, resultCount: 1,
                rows: Array(repeating: 1, count: 16 * positions.count), at: network.now, into: &$1)
        }
        #expect(network.run(for: .seconds(10)) { entry.done.count > count })
    }

    @Test func `a member sees the chain and the response's tokens, and a stranger nothing`() throws
    {
        let chain = try #require(entry.opened[request]).map(\.node)
        for positions in [0..<7, 7..<8, 8..<9] { step(positions) }
        watch(as: member)
        #expect(chain.map { stages(on: $0)?.map(\.next) } == [[chain[1]], [nil]])
        #expect(chain.map { stages(on: $0)?.map(\.tokenCount) } == [[3], [3]])
        for _ in 0..<2 { watch(as: stranger) }
        let seen = stranger.node.watched.values
        #expect(seen.count == 4)
        #expect(seen.allSatisfy { $0.contact == .responding && $0.activity == nil })
    }

    @Test func `an ended stage is listed for a few seconds`() throws {
        let first = try #require(entry.opened[request]?.first).node
        step(0..<7)
        network.with(entry) { $0.closeRequest(request, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        watch(as: member)
        #expect(stages(on: first)?.map(\.hasEnded) == [true])
        for _ in 0..<5 { watch(as: member) }
        #expect(stages(on: first) == [])
    }

    @Test func `a node that dies falls silent, and its replacement reports a failover`() throws {
        let last = try #require(entry.opened[request]?.last).node
        step(0..<7)
        for _ in 0..<2 { watch(as: member) }
        network.remove(try #require(holders.first { $0.id == last }))
        step(7..<8)
        for _ in 0..<3 { watch(as: member) }
        #expect(member.node.watched[last]?.contact == .silent)
        let origins = holders.filter { $0.id != last }.flatMap { stages(on: $0.id) ?? [] }
        #expect(origins.count { $0.origin == .failover } == 1)
    }

    @Test func `an observer's own pause makes no node silent, and a farewell is noted`() {
        for _ in 0..<2 { watch(as: member) }
        network.run(for: .seconds(5))
        network.with(holders[0]) { $0.leave(at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        network.remove(holders[0])
        watch(as: member)
        #expect(
            holders.map { member.node.watched[$0.id]?.contact }
                == [.left, .responding, .responding, .responding])
    }
}
