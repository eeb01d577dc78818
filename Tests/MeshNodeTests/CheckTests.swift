import Identity
import MeshNode
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Trust
import Wire

/// Results are compared between chains, and liars are found.
struct CheckTests {
    private let network = NodeNetwork()
    private static let stepCount = 6

    private func village(
        holderCount: UInt8, layers: Int = 2, _ change: (inout TrustSettings) -> Void
    ) -> (entry: Peer, holders: [Peer]) {
        let first = network.add(1, layers: layers)
        let holders =
            [first]
            + (1..<holderCount).map {
                network.add($0 + 1, meeting: [first.address], layers: layers)
            }
        let entry = network.add(50, meeting: [first.address]) { change(&$0.trust) }
        network.run(for: .seconds(30))
        return (entry, holders)
    }

    /// Runs a request to its end, and expects that no result that came is wrong.
    @discardableResult
    private func ask(_ entry: Peer, once opened: ([Peer]) -> Void = { _ in })
        -> (outcome: CheckOutcome, end: RequestEnd?, resultCount: Int)
    {
        entry.done = []
        let id = network.open(entry)
        _ = network.run(for: .seconds(5)) { entry.opened[id] != nil }
        opened(
            (entry.opened[id] ?? []).compactMap { stage in
                network.nodes.first { $0.id == stage.node }
            })
        for index in 0..<Self.stepCount where entry.failed[id] == nil {
            let rows = [UInt8](repeating: UInt8(index), count: 16)
            network.with(entry) {
                $0.step(
                    id, position: index, rowCount: 1, resultCount: 1, rows: rows, at: network.now,
                    into: &$1)
            }
            guard network.run(for: .seconds(10), until: { entry.done.count > index }) else { break }
            #expect(entry.done[index].rows == NodeNetwork.run(LayerRange(0, 4), rows))
            #expect(entry.done[index].request == id)
        }
        let outcome = entry.node.checkOutcome(of: id)
        network.with(entry) { $0.closeRequest(id, at: network.now, into: &$1) }
        network.run(for: .seconds(1))
        return (outcome, entry.failed[id], entry.done.count)
    }

    @Test(.slow, arguments: [0, 1])
    func `a single wrong step is outvoted, its stage is convicted and not asked again`(place: Int)
        throws
    {
        let (entry, holders) = village(holderCount: 10) { $0.check = .spot }
        var chain: [Peer] = []
        let answer = ask(entry) {
            chain = $0
            chain[place].falseStepIndex = 3
        }
        #expect(answer.resultCount == Self.stepCount)
        #expect(answer.outcome == .confirmed(wrongChainCount: 1, doubted: chain.map(\.id)))
        let liar = chain[place]
        #expect(entry.evidence.map(\.record.id) == [liar.id])
        let evidence = try Evidence(decoding: try #require(entry.evidence.first).encoded)
        #expect(
            evidence.steps.count == 4
                && evidence.testimony.isGiven(by: liar.node.record, suite: .simulated))
        for _ in 0..<5 { ask(entry) }
        #expect(liar.openCacheCount == 1)
        #expect(holders.allSatisfy { $0.caches.isEmpty } && entry.node.requestCounts == (0, 0))
    }

    @Test func `where two differ and no third decides, the text ends before the difference`() {
        let (entry, _) = village(holderCount: 2, layers: 4) { $0.check = .spot }
        let answer = ask(entry) { $0[0].falseStepIndex = 3 }
        #expect(answer.end == .disputed && answer.resultCount == 3 && entry.evidence.isEmpty)
    }

    @Test(arguments: [TrustSettings.Check.spot, .twice])
    func `without a second chain a spot check is left out, and twice fails`(
        check: TrustSettings.Check
    ) {
        let answer = ask(village(holderCount: 1, layers: 4) { $0.check = check }.entry)
        if check == .spot {
            #expect(answer.outcome == .noWitness && answer.resultCount == Self.stepCount)
        } else {
            #expect(answer.end == .unconfirmed && answer.resultCount == 0)
        }
    }

    @Test(arguments: [true, false])
    func `a spot check costs no answer when one of its chains dies`(isFirst: Bool) {
        let (entry, holders) = village(holderCount: 2, layers: 4) { $0.check = .spot }
        let answer = ask(entry) { chain in
            for holder in holders where (holder === chain[0]) == isFirst { network.remove(holder) }
        }
        #expect(answer.outcome == .noWitness && answer.resultCount == Self.stepCount)
    }

    @Test func `a spot check is dropped when its chain loses one stage after another`() {
        let (entry, holders) = village(holderCount: 4, layers: 4) { $0.check = .spot }
        let answer = ask(entry) { chain in
            for holder in holders where holder !== chain[0] { holder.ignoresOffers = true }
            network.run(for: .seconds(40))
        }
        #expect(answer.outcome == .noWitness && answer.resultCount == Self.stepCount)
    }

    @Test func `the nodes of a second chain are known as readers`() {
        let (entry, holders) = village(holderCount: 2, layers: 4) { $0.check = .spot }
        let id = network.open(entry)
        network.run(for: .seconds(1))
        let readers = (entry.opened[id] ?? []).map(\.node) + entry.node.checkers(of: id)
        #expect(readers.sorted() == holders.map(\.id).sorted())
    }

    @Test func `a client whose states have expired learns that a second chain is back`() {
        let first = network.add(1, flags: .patient, layers: 4)
        let second = network.add(2, meeting: [first.address], flags: .patient, layers: 4)
        network.with(second) { $0.setPresence(.paused, at: network.now, into: &$1) }
        network.run(for: .seconds(10))
        let client = network.add(3, meeting: [first.address], flags: .transient) {
            $0.trust.check = .spot
        }
        network.run(for: .seconds(20))
        #expect(ask(client).outcome == .noWitness)
        network.with(second) { $0.setPresence(.idle, at: network.now, into: &$1) }
        network.run(for: .seconds(20))
        #expect(ask(client).outcome == .confirmed(wrongChainCount: 0, doubted: []))
    }

    @Test(.slow) func `the first ten requests of newcomers are checked, and few after them`() {
        let (entry, _) = village(holderCount: 2, layers: 4) { $0.check = .spot }
        let areChecked = (0..<110).map { _ in ask(entry).outcome != .unchecked }
        #expect(areChecked.prefix(10).allSatisfy { $0 })
        // A tenth at first, and fewer with each one.
        #expect((2...16).contains(areChecked.dropFirst(10).count { $0 }))
    }

    @Test func `nodes at home are believed, unless their owner says otherwise`() {
        #expect(ask(village(holderCount: 2, layers: 4) { _ in }.entry).outcome == .unchecked)
    }

    @Test func `strangers on the internet are checked without being asked for`() {
        let homes = HomeNetwork()
        let first = homes.addOpen(1, layers: 4)
        let (second, entry) = (
            homes.addOpen(2, meeting: [first], layers: 4), homes.addOpen(3, meeting: [first])
        )
        homes.network.run(for: .seconds(10))
        _ = homes.network.open(entry)
        homes.network.run(for: .seconds(1))
        #expect(first.openCacheCount == 1 && second.openCacheCount == 1)
    }

    @Test(.slow)
    func `prompters differ in whom of equal nodes they ask, and avoid who has failed them`() {
        let (_, holders) = village(holderCount: 3, layers: 4) { _ in }
        var chosen: Set<NodeID> = []
        for number in 60..<UInt8(72) {
            let entry = network.add(number, meeting: holders.map(\.address), flags: [.transient]) {
                $0.trust.check = .spot
                $0.trust.reputation.note(.late, of: holders[0].id, at: 0)
            }
            network.run(for: .seconds(4))
            ask(entry) { chosen.formUnion($0.map(\.id)) }
        }
        #expect(chosen == [holders[1].id, holders[2].id])
    }

    @Test func `private layers go to trusted nodes, or nowhere`() {
        let (entry, holders) = village(holderCount: 3, layers: 4) {
            ($0.trusted, $0.privateLayerCount) = ([NodeKeys.seeded(2, suite: .simulated).id], 1)
        }
        ask(entry) { #expect($0.first === holders[1] && $0.last === holders[1]) }
        network.remove(holders[1])
        network.run(for: .seconds(20))
        #expect(ask(entry).end == .holdersNotAllowed([LayerRange(0, 1), LayerRange(3, 4)]))
    }

    @Test(.slow) func `a stage that accuses a living neighbour loses its own place`() throws {
        let (entry, holders) = village(holderCount: 6) { _ in }
        let id = network.open(entry)
        network.run(for: .seconds(1))
        let chain = try #require(entry.opened[id]).compactMap { stage in
            holders.first { $0.id == stage.node }
        }
        var accusation = ByteWriter()
        accusation.write(MessageKind.stepFailed.rawValue)
        accusation.write(id.entry)
        accusation.write(id.number)
        accusation.write([1, RefusalReason.nextUnreachable.rawValue, 2])
        network.with(entry) {
            $0.receive(message: accusation.bytes, from: chain[0].id, at: network.now, into: &$1)
        }
        network.run(for: .seconds(2))
        #expect(chain[0].caches.isEmpty && chain[1].caches == [id] && chain[1].openCacheCount == 1)
    }
}
