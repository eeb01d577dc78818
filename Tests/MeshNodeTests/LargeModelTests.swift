import Circle
import Identity
import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Two computers with room for two layers each, and a client on the first that stores all four.
@Suite struct `a model that fits no computer` {
    private static let layerByteCount: UInt64 = 4 << 30
    private let network = NodeNetwork(pieceByteCount: Self.layerByteCount)
    private let rows = [UInt8](repeating: 1, count: 16)

    private func node(_ number: UInt8, meeting other: Peer? = nil, boot: UInt64 = 1) -> Peer {
        let addresses = other.map { [$0.address] } ?? []
        let peer = network.add(number, meeting: addresses, layers: 2, sequence: boot << 32) {
            $0.memoryByteCount = 2 * Self.layerByteCount
            ($0.circle.key, $0.circle.name, $0.circle.isHome) = (.fleet, "pc\(number)", true)
        }
        #expect(network.run(for: .seconds(20)) { peer.loaded(network.digest) != nil })
        return peer
    }

    private func client(on desk: Peer, layerCount: UInt64 = 3, isHome: Bool = true) -> Peer {
        let client = network.add(20, meeting: [desk.address], flags: [.transient]) {
            ($0.runsOwnLayers, $0.memoryByteCount) = (true, layerCount * Self.layerByteCount)
            ($0.circle.key, $0.circle.isHome) = (.fleet, isHome)
        }
        network.with(client) {
            $0.addModel(
                network.model, pieces: Array(repeating: .complete, count: 5), isServed: false,
                at: network.now, into: &$1)
        }
        return client
    }

    private func open(_ client: Peer, on desk: Peer) -> RequestID {
        var load = RequestLoad()
        load.localNode = desk.id
        let request = network.with(client) {
            $0.openRequest(
                model: network.digest, positionLimit: 16, load: load, patience: .seconds(15),
                at: network.now, into: &$1)
        }
        network.run(for: .seconds(3))
        return request
    }

    @Test func `waits for a second computer instead of overfilling the first`() {
        let desk = node(1)
        let client = client(on: desk)
        let request = open(client, on: desk)
        #expect(client.opened.isEmpty)
        let attic = node(2, meeting: desk)
        network.run(for: .seconds(3))
        #expect(Set(client.opened[request]?.map(\.node) ?? []) == [desk.id, attic.id])
    }

    @Test func `leaves a client that it barely fits once nodes hold it`() {
        let desk = node(1)
        let client = client(on: desk, layerCount: 4)
        let first = open(client, on: desk)
        #expect(client.opened[first]?.map(\.node) == [client.id])
        let attic = node(2, meeting: desk)
        network.run(for: .seconds(5))
        #expect(client.unloaded.isEmpty)
        network.with(client) { $0.closeRequest(first, at: network.now, into: &$1) }
        let second = open(client, on: desk)
        #expect(Set(client.opened[second]?.map(\.node) ?? []) == [desk.id, attic.id])
        #expect(client.unloaded == [network.digest])
    }

    /// Opens a request on both computers, lets something happen to the second, and sends a step.
    private func step(isHome: Bool = true, after change: (_ attic: Peer) -> Void)
        -> (client: Peer, desk: Peer)
    {
        let desk = node(1)
        let attic = node(2, meeting: desk)
        network.run(for: .seconds(10))
        let client = client(on: desk, isHome: isHome)
        let request = open(client, on: desk)
        change(attic)
        network.with(client) {
            _ = $0.step(
                request, position: 0, rowCount: 1, resultCount: 1, rows: rows, at: network.now,
                into: &$1)
        }
        return (client, desk)
    }

    @Test(.slow, arguments: [true, false]) func `outlasts a reboot`(isOrderly: Bool) {
        let (client, desk) = step { attic in
            if isOrderly { network.with(attic) { $0.leave(at: network.now, into: &$1) } }
            network.remove(attic)
        }
        network.run(for: .minutes(9))
        #expect(client.failed.isEmpty && client.waiting.count == 1)
        _ = node(2, meeting: desk, boot: 2)
        network.run(for: .seconds(10))
        #expect(client.done.map(\.rows) == [NodeNetwork.run(LayerRange(0, 4), rows)])
    }

    @Test(.slow, arguments: [(true, 11), (false, 1)])
    func `gives up on a computer that stays off`(isHome: Bool, minutes: Int) {
        let (client, _) = step(isHome: isHome, after: network.remove)
        #expect(network.run(for: .minutes(minutes)) { !client.failed.isEmpty })
    }

    @Test(.slow) func `waits for a step of five minutes`() {
        let (client, _) = step { $0.computeTime = .minutes(5) }
        network.run(for: .seconds(305))
        #expect(client.done.count == 1 && network.nodes.map(\.computeCount) == [1, 1, 0])
    }
}
