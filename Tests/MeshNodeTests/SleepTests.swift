import Circle
import Identity
import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Lids that are closed, containers that are paused, clocks that jump.
@Suite struct SleepTests {
    /// Three nodes that hold every layer, and an entry that holds none.
    private func village(_ network: NodeNetwork) -> (Peer, [Peer]) {
        let first = network.add(1, layers: 4)
        let others = [UInt8(2), 3].map { network.add($0, meeting: [first.address], layers: 4) }
        let entry = network.add(20, meeting: [first.address])
        let isReady = network.run(for: .seconds(20)) {
            ([first] + others).allSatisfy { $0.loaded(network.digest) != nil && entry.knows($0) }
        }
        #expect(isReady)
        return (entry, [first] + others)
    }

    /// The peer is seen again, holds layers, and takes part in a right answer where it is the only
    /// one that may.
    private func expectBack(_ peer: Peer, _ others: [Peer], _ entry: Peer, _ network: NodeNetwork) {
        let isBack = network.run(for: .seconds(15)) {
            entry.knows(peer) && peer.knows(entry) && peer.loaded(network.digest) != nil
                && others.allSatisfy { $0.knows(peer) && peer.knows($0) }
        }
        #expect(isBack)
        for other in others { network.with(other) { $0.leave(at: network.now, into: &$1) } }
        network.run(for: .seconds(1))
        let request = network.open(entry, patience: .seconds(10))
        #expect(network.run(for: .seconds(10)) { entry.opened[request] != nil })
        #expect(entry.opened[request]?.map(\.node) == [peer.id])
        let rows = (0..<16).map { UInt8($0) }
        network.with(entry) {
            _ = $0.step(
                request, position: 0, rowCount: 1, resultCount: 1, rows: rows, at: network.now,
                into: &$1)
        }
        #expect(network.run(for: .seconds(2)) { !entry.done.isEmpty })
        #expect(entry.done.first?.rows == NodeNetwork.run(LayerRange(0, 4), rows))
    }

    @Test(.slow, arguments: [30, 3_600])
    func `a node that slept reads old datagrams, and is back`(seconds: Int) {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        let sleeper = holders[2]
        network.pause(sleeper, backlogLimit: 256)
        network.run(for: .seconds(seconds))
        #expect(!entry.knows(sleeper), "no ghost is left")
        network.resume(sleeper)
        expectBack(sleeper, Array(holders.prefix(2)), entry, network)
    }

    @Test(arguments: [60, 3_600, 86_400])
    func `a clock that jumps ahead costs a node a moment at most`(seconds: Int) {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        network.moveClock(of: holders[2], ahead: .seconds(seconds))
        network.run(for: .seconds(5))
        expectBack(holders[2], Array(holders.prefix(2)), entry, network)
    }

    private static func key(_ byte: UInt8) -> CircleKey {
        .secret(Array(repeating: byte, count: CircleKey.byteCount))
    }

    @Test(arguments: [(UInt8(1), true), (2, false)])
    func `only its circle's requests keep a computer awake`(secret: UInt8, isKeptAwake: Bool) {
        let network = NodeNetwork()
        let node = network.add(1, layers: 4) { $0.circle.key = Self.key(1) }
        network.run(for: .seconds(5))
        let client = network.add(2, meeting: [node.address], flags: .transient) {
            $0.circle.key = Self.key(secret)
        }
        network.run(for: .seconds(1))
        let request = network.open(client)
        #expect(network.run(for: .seconds(5)) { client.opened[request] != nil })
        let during = node.node.isWorkingForCircle
        network.with(client) { $0.closeRequest(request, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        let after = node.node.isWorkingForCircle
        #expect(during == isKeptAwake && !after)
    }

    @Test(arguments: [true, false])
    func `only a fleet learns how to wake a computer, and remembers it`(isFleet: Bool) {
        let key = isFleet ? .fleet : Self.key(1)
        let network = NodeNetwork()
        func add(_ number: UInt8, meeting others: [Peer], flags: RecordFlags = []) -> Peer {
            let peer = network.add(number, meeting: others.map(\.address), flags: flags) {
                ($0.circle.key, $0.circle.hasInventory) = (key, flags.isEmpty)
            }
            if flags.isEmpty {
                network.with(peer) {
                    $0.setInventory(Inventory(of: peer.id), at: network.now, into: &$1)
                }
            }
            network.run(for: .seconds(2))
            return peer
        }
        let laptop = add(1, meeting: [])
        let desk = add(2, meeting: [laptop])
        let target = WakeTarget(
            macAddress: [2, 0, 0, 0, 0, 1], host: PeerAddress(10, 0, 0, 2, port: 0))
        network.with(desk) { $0.setWakeTarget(target, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        network.remove(desk)
        network.run(for: .seconds(20))
        let client = add(3, meeting: [laptop], flags: .transient)
        network.with(client) { $0.askInventories(at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        let targets = client.node.inventories.filter { $0.node == desk.id }.map(\.wakeTarget)
        #expect(targets == [isFleet ? target : nil])
    }

    /// The sleepers are the client (0), and the first and the last of its two stages. A client that
    /// stays awake gives up on its stages after 40 s.
    @Test(
        .slow,
        arguments: [
            ([0], 10), ([1], 10), ([2], 25), ([0, 1], 25), ([0, 2], 25), ([0, 1, 2], 10), ([0], 55),
            ([0], 400), ([0, 1], 100), ([0, 1, 2], 30_000),
        ])
    func `a response goes on within seconds of waking`(sleepers: [Int], seconds: Int) throws {
        for seed in 0..<12 {
            let response = try Response(seed: seed)
            let (network, peers) = (response.network, sleepers.map { response.peers[$0] })
            // A stopped process finds datagrams in its socket, and a suspended computer only few.
            for peer in peers { network.pause(peer, backlogLimit: [256, 2, 0][seed % 3]) }
            network.run(for: .seconds(seconds))
            // Wi-Fi takes a moment to come back.
            if seed % 4 == 3 { network.cut = Set(peers.map(\.address)) }
            for peer in peers { network.resume(peer) }
            if !network.cut.isEmpty { network.run(for: .seconds(5)) }
            network.cut = []
            #expect(response.advances(by: 3, within: .seconds(10)), "seed \(seed)")
        }
    }
}

/// A client that sends one step after the other through a chain of two nodes.
private final class Response {
    let network = NodeNetwork()
    /// The client, and then its stages in order.
    let peers: [Peer]
    private let request: RequestID
    private let rows = (0..<16).map { UInt8($0) }
    private var sentCount = 0

    /// The seed decides how far the latest step has come.
    init(seed: Int) throws {
        let (network, sequence) = (network, UInt64(1_000 + seed))
        let first = network.add(1, layers: 2, sequence: sequence)
        let second = network.add(2, meeting: [first.address], layers: 2, sequence: sequence)
        network.run(for: .seconds(5))
        let client = network.add(3, meeting: [first.address], flags: .transient, sequence: sequence)
        network.run(for: .seconds(1))
        let request = network.open(client, patience: .seconds(30))
        network.run(for: .seconds(10)) { client.opened[request] != nil }
        let chain = try #require(client.opened[request])
        try #require(chain.count == 2)
        (self.request, peers) = (
            request, [client] + chain.map { $0.node == first.id ? first : second }
        )
        try #require(advances(by: 5, within: .seconds(1)))
        sendStep()
        network.run(for: .milliseconds(seed))
    }

    private func sendStep() {
        guard peers[0].done.count == sentCount else { return }
        let isSent = network.with(peers[0]) {
            $0.step(
                request, position: sentCount, rowCount: 1, resultCount: 1, rows: rows,
                at: network.now, into: &$1)
        }
        if isSent { sentCount += 1 }
    }

    /// Whether that many further steps come back in time, with the right results.
    func advances(by stepCount: Int, within time: Interval) -> Bool {
        let (client, end) = (peers[0], network.now + time)
        for count in client.done.count..<client.done.count + stepCount {
            sendStep()
            guard network.run(for: end.since(network.now), until: { client.done.count > count })
            else { return false }
        }
        return client.done.allSatisfy { $0.rows == NodeNetwork.run(LayerRange(0, 4), rows) }
    }
}
