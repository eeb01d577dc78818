import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

/// Models that are looked for, layers that are shared out, requests and their ends.
@Suite struct RequestTests {
    /// Holders of so many layers each, and an entry that holds none; all layers are covered.
    private func village(
        _ network: NodeNetwork, holders: ClosedRange<UInt8> = 1...2, layers: Int = 2
    ) -> (Peer, [Peer]) {
        var peers: [Peer] = []
        for number in holders {
            let meeting = peers.first.map { [$0.address] } ?? []
            peers.append(network.add(number, meeting: meeting, layers: layers))
        }
        let entry = network.add(20, meeting: [peers[0].address])
        let isCovered = network.run(for: .seconds(20)) {
            peers.allSatisfy { $0.loaded(network.digest) != nil && entry.knows($0) }
                && (0..<NodeNetwork.layerCount).allSatisfy { layer in
                    peers.contains { $0.loaded(network.digest)?.contains(layer) ?? false }
                }
                && entry.node.manifest(network.digest) != nil
        }
        #expect(isCovered)
        network.run(for: .seconds(2))
        return (entry, peers)
    }

    @Test func `a model is found by its name and by its digest`() {
        let network = NodeNetwork()
        let holder = network.add(1, layers: 4)
        let byName = network.add(2, meeting: [holder.address])
        let byDigest = network.add(3, meeting: [holder.address])
        network.with(byName) {
            $0.findModel(.name("network"), isServed: false, at: network.now, into: &$1)
        }
        network.with(byDigest) {
            $0.findModel(.digest(network.digest), isServed: false, at: network.now, into: &$1)
        }
        let areFound = network.run(for: .seconds(10)) {
            !byName.found.isEmpty && !byDigest.found.isEmpty
        }
        #expect(areFound)
        #expect(byName.found == [network.model] && byDigest.found == [network.model])
        #expect(byName.stored == [network.model])
    }

    @Test func `a name that nobody knows is told at once where other models are`() {
        let network = NodeNetwork()
        let holder = network.add(1, layers: 4)
        network.run(for: .seconds(5))
        let visitor = network.add(2, meeting: [holder.address], flags: [.transient])
        network.with(visitor) {
            $0.findModel(.name("other"), isServed: false, at: network.now, into: &$1)
        }
        #expect(network.run(for: .seconds(1)) { visitor.denied == [.name("other")] })
    }

    @Test func `a model that nobody has is looked for until somebody brings it`() {
        let network = NodeNetwork()
        let first = network.add(1)
        let seeker = network.add(2, meeting: [first.address])
        network.with(seeker) {
            $0.findModel(.name("network"), isServed: false, at: network.now, into: &$1)
        }
        network.run(for: .seconds(20))
        #expect(seeker.found.isEmpty)
        _ = network.add(3, meeting: [first.address], layers: 4)
        #expect(network.run(for: .seconds(20)) { seeker.found == [network.model] })
    }

    @Test func `a request runs over the stages and comes back with their receipts`() {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        let request = network.open(entry)
        #expect(network.run(for: .seconds(3)) { entry.opened[request] != nil })
        let seats = entry.opened[request] ?? []
        #expect(seats.map(\.layers) == [LayerRange(0, 2), LayerRange(2, 4)])
        #expect(Set(seats.map(\.node)) == Set(holders.map(\.id)))
        let rows = (0..<32).map { UInt8($0) }
        let isSent = network.with(entry) {
            $0.step(
                request, position: 0, rowCount: 2, resultCount: 2, rows: rows, at: network.now,
                into: &$1)
        }
        #expect(isSent && network.run(for: .seconds(1)) { !entry.done.isEmpty })
        #expect(entry.done[0].rows == NodeNetwork.run(LayerRange(0, 4), rows))
        network.with(entry) { $0.closeRequest(request, at: network.now, into: &$1) }
        #expect(network.run(for: .seconds(2)) { entry.receipts.count == 2 })
        #expect(entry.failed.isEmpty)
    }

    @Test func `a holder that refuses is done without where another holds its layers`() {
        let network = NodeNetwork()
        let (entry, holders) = village(network, holders: 1...3, layers: 4)
        let first = network.open(entry)
        #expect(network.run(for: .seconds(3)) { entry.opened[first] != nil })
        let chosen = (entry.opened[first] ?? []).map(\.node)
        network.with(entry) { $0.closeRequest(first, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        for holder in holders where chosen.contains(holder.id) { holder.hasCacheRoom = false }
        let second = network.open(entry, patience: .seconds(5))
        #expect(network.run(for: .seconds(5)) { entry.opened[second] != nil })
        let others = (entry.opened[second] ?? []).map(\.node)
        #expect(!others.isEmpty && others.allSatisfy { !chosen.contains($0) })
    }

    @Test func `where every holder refuses, the request ends with a reason and not at once`() {
        let network = NodeNetwork()
        let (entry, holders) = village(network)
        for holder in holders { holder.hasCacheRoom = false }
        let request = network.open(entry, patience: .seconds(3))
        #expect(network.run(for: .seconds(60)) { entry.failed[request] != nil })
        #expect(entry.opened.isEmpty)
        #expect(holders.reduce(0) { $0 + $1.openCacheCount } > 2)
    }

    @Test func `missing layers are waited for, and then named`() {
        let network = NodeNetwork()
        let half = network.add(1, layers: 2)
        let entry = network.add(2, meeting: [half.address])
        network.run(for: .seconds(10)) { entry.knows(half) && half.loaded(network.digest) != nil }
        network.run(for: .seconds(2))
        let held = half.loaded(network.digest) ?? LayerRange(0, 0)
        #expect(held.count == 2)
        let request = network.open(entry, patience: .seconds(4))
        network.run(for: .milliseconds(3_900))
        #expect(entry.failed.isEmpty)
        #expect(network.run(for: .seconds(2)) { entry.failed[request] != nil })
        guard case .layersMissing(let missing) = entry.failed[request] else {
            Issue.record("ended by \(String(describing: entry.failed[request]))")
            return
        }
        let layers = missing.flatMap { Array($0.range) }
        #expect(layers == (0..<NodeNetwork.layerCount).filter { !held.contains($0) })
    }

    @Test func `layers that come while a request waits are used`() {
        let network = NodeNetwork()
        let half = network.add(1, layers: 2)
        let entry = network.add(2, meeting: [half.address])
        network.run(for: .seconds(10)) { entry.knows(half) && half.loaded(network.digest) != nil }
        network.run(for: .seconds(2))
        let request = network.open(entry, patience: .seconds(60))
        network.run(for: .seconds(1))
        _ = network.add(3, meeting: [half.address], layers: 4)
        #expect(network.run(for: .seconds(50)) { entry.opened[request] != nil })
    }

    @Test func `a model that is not known ends a request at once`() {
        let network = NodeNetwork()
        let entry = network.add(1)
        let request = network.open(entry, model: Digest(.zero))
        #expect(entry.failed == [request: .unknownModel])
    }

    @Test func `more requests than a node serves at once end at once`() {
        let network = NodeNetwork()
        let half = network.add(1, layers: 2)
        network.run(for: .seconds(5))
        let requests = (0...Limits.entryRequestCount).map { _ in
            network.open(half, patience: .minutes(1))
        }
        #expect(half.failed == [requests[Limits.entryRequestCount]: .tooMany])
    }

    @Test func `batches have places of their own, and all fail in order when their nodes die`() {
        let network = NodeNetwork()
        let (entry, holders) = village(network, holders: 1...8, layers: 1)
        var load = RequestLoad()
        load.isBackground = true
        let batch = (0...Limits.backgroundRequestCount).map { _ in
            network.with(entry) {
                $0.openRequest(
                    model: network.digest, positionLimit: 16, load: load, patience: .seconds(5),
                    at: network.now, into: &$1)
            }
        }
        let live = network.open(entry)
        network.run(for: .seconds(3))
        #expect(entry.failed == [batch[Limits.backgroundRequestCount]: .tooMany])
        #expect(entry.opened[live] != nil && entry.opened.count > 4 * Limits.entryRequestCount)
        for holder in holders { network.stop(holder) }
        #expect(network.run(for: .minutes(6)) { entry.failed.count == batch.count + 1 })
    }

    @Test func `a stage that leaves in order is taken from no chain any more`() {
        let network = NodeNetwork()
        let (entry, holders) = village(network, holders: 1...4)
        let leaver = holders[3]
        network.with(leaver) { $0.leave(at: network.now, into: &$1) }
        network.run(for: .milliseconds(100))
        for _ in 0..<4 {
            let request = network.open(entry, patience: .seconds(20))
            #expect(network.run(for: .seconds(20)) { entry.opened[request] != nil })
            #expect(!(entry.opened[request] ?? []).contains { $0.node == leaver.id })
        }
    }

    /// A request over five holders of two layers each, and those that hold the layers of one stage.
    private func rareStage(_ network: NodeNetwork) throws -> (
        Peer, RequestID, [Peer], StageAssignment
    ) {
        let (entry, holders) = village(network, holders: 1...5)
        network.run(for: .seconds(6))
        let request = network.open(entry)
        #expect(network.run(for: .seconds(3)) { entry.opened[request] != nil })
        let stages = (entry.opened[request] ?? []).map { seat in
            (
                seat: seat,
                holders: holders.filter { peer in
                    peer.loaded(network.digest)?.overlaps(seat.layers) ?? false
                }
            )
        }
        let rare = try #require(stages.min { $0.holders.count < $1.holders.count })
        #expect(rare.holders.count == 2)
        return (entry, request, rare.holders, rare.seat)
    }

    private func send(_ network: NodeNetwork, _ entry: Peer, _ request: RequestID, position: Int) {
        let rows = (0..<16).map { UInt8($0) }
        let isSent = network.with(entry) {
            $0.step(
                request, position: position, rowCount: 1, resultCount: 1, rows: rows,
                at: network.now,
                into: &$1)
        }
        #expect(isSent)
    }

    @Test func `layers whose every holder was lost are held by others within two seconds`() throws {
        let network = NodeNetwork()
        let (entry, request, holders, _) = try rareStage(network)
        for position in 0..<8 {
            send(network, entry, request, position: position)
            #expect(network.run(for: .seconds(1)) { entry.done.count == position + 1 })
        }
        holders.forEach(network.remove)
        send(network, entry, request, position: 8)
        #expect(network.run(for: .seconds(2)) { entry.done.count == 9 }, "a step came back")
        #expect(entry.failed.isEmpty)
        // Gossip believes in the lost ones still: nobody was told that they are gone.
        #expect(
            holders.allSatisfy { holder in
                network.nodes.allSatisfy { $0 === holder || $0.knows(holder) }
            })
    }

    @Test func `who is asked for layers that live holders have stays where it is`() throws {
        let network = NodeNetwork()
        let (entry, _, holders, seat) = try rareStage(network)
        let before = network.nodes.map { $0.loaded(network.digest) }
        var word = ByteWriter(reserving: 40)
        word.write(MessageKind.layersWanted.rawValue)
        word.write(network.digest)
        word.writeVarint(seat.layers.lower)
        word.writeVarint(seat.layers.upper)
        for _ in 0..<20 {
            for peer in network.nodes where !holders.contains(where: { $0 === peer }) {
                network.with(peer) {
                    $0.receive(message: word.bytes, from: entry.id, at: network.now, into: &$1)
                }
            }
            network.run(for: .milliseconds(500))
        }
        #expect(network.nodes.map { $0.loaded(network.digest) } == before)
    }
}
