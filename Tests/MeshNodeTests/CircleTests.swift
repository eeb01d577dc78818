import Circle
import Identity
import MeshNode
import Pieces
import Pipelines
import Primitives
import TestFigures
import TestNetwork
import Testing
import Wire

/// Computers that trust each other, with strangers on the same network.
@Suite struct CircleTests {
    // Layers of a little over 1 MiB, because nodes announce their memory in whole mebibytes.
    static let large = PieceModel(name: "large", layerCount: 6, wholeChunkCount: 4)
    static let other = PieceModel(name: "other", layerCount: 6, wholeChunkCount: 4)
    let large = Self.large
    let other = Self.other
    var network = DiskNetwork([Self.large, Self.other])
    let key = CircleKey.secret(Array(repeating: 7, count: 16))

    /// Adds a node with memory for `layerCount` layers. One without a name is a stranger.
    @discardableResult
    func node(
        _ name: String?, layerCount: Int = 3, _ change: (inout NodeSettings) -> Void = { _ in }
    )
        -> Int
    {
        network.add { settings in
            settings.memoryByteCount = UInt64(layerCount + 1) << 20
            settings.circle.key = name == nil ? .secret(Array(repeating: 9, count: 16)) : key
            settings.circle.name = name ?? "stranger"
            change(&settings)
        }
    }

    func client(isMember: Bool = true) -> Int {
        let index = network.add { settings in
            (settings.flags, settings.circle.key) = ([.transient], isMember ? key : nil)
        }
        network.run(for: .seconds(1))
        return index
    }

    /// Puts a model in a node's store, as an import by another process does.
    func store(_ model: PieceModel, at index: Int) {
        network.nodes[index].disk.formUnion(model.pieces.map(\.root))
        network.nodes[index].manifests.append(model.signed)
    }

    /// Finds a model by name and opens a request for it. Returns the chain or the failure.
    func prompt(_ model: PieceModel, from index: Int, patience: Interval = .seconds(15))
        -> (chain: [NodeID], end: RequestEnd?)
    {
        let host = network.nodes[index]
        network.act(index) { node, now, outbox in
            node.findModel(
                .name(model.signed.manifest.name), isServed: false, at: now, into: &outbox)
        }
        network.run(for: .seconds(1))
        var ids: [RequestID] = []
        network.act(index) { node, now, outbox in
            ids.append(
                node.openRequest(
                    model: model.digest, positionLimit: 8, patience: patience, at: now,
                    into: &outbox))
        }
        for _ in 0..<120 where host.opened[ids[0]] == nil && host.ended[ids[0]] == nil {
            network.run(for: .seconds(1))
        }
        network.act(index) { node, now, outbox in node.cancelRequest(ids[0], at: now, into: &outbox)
        }
        return (host.opened[ids[0]]?.map(\.node) ?? [], host.ended[ids[0]])
    }

    func decide(_ model: PieceModel, isPinned: Bool, from index: Int) {
        network.act(index) { node, now, outbox in
            _ = node.propose(model.digest, isPinned: isPinned, at: now, into: &outbox)
        }
        network.run(for: .seconds(20))
    }

    func holders(of model: PieceModel) -> [Int] {
        network.nodes.indices.filter { network.nodes[$0].loaded[model.digest] != nil }
    }

    func id(_ index: Int) -> NodeID { network.nodes[index].node.id }

    @Test func `a model on one disk is spread over as few members as it needs`() {
        for name in ["desk", "laptop", "server", "attic"] { node(name) }
        let stranger = node(nil, layerCount: 9)
        store(large, at: 2)
        network.run(for: .seconds(5))
        #expect(prompt(large, from: client()).chain.count == 2)
        #expect(holders(of: large).count == 2)
        #expect(network.nodes[stranger].disk.isEmpty)
    }

    @Test func `a stranger can neither find a stored model nor make a node fetch one`() {
        for name in ["desk", "laptop"] { node(name) }
        store(other, at: 0)
        network.run(for: .seconds(5))
        let stranger = node(nil) { $0.flags = [.transient] }
        network.give(large, to: stranger, isServed: false)
        network.run(for: .seconds(1))
        for target in [id(0), id(1)] {
            network.act(stranger) { node, now, outbox in
                node.ask(target, toServe: large.digest, at: now, into: &outbox)
            }
        }
        #expect(prompt(other, from: stranger).end == .unknownModel)
        #expect(prompt(large, from: stranger).chain.isEmpty)
        #expect(network.nodes[1].disk.isEmpty && network.nodes[1].manifests.isEmpty)
        #expect(network.nodes[stranger].node.names[id(0)] == nil)
    }

    @Test func `a client learns every name, and who has left`() {
        for name in ["desk", "laptop", "twin", "twin"] { node(name) }
        let stranger = node(nil)
        network.run(for: .seconds(5))
        network.act(1) { node, now, outbox in node.leave(at: now, into: &outbox) }
        network.run(for: .seconds(2))
        let names = network.nodes[client()].node.names
        #expect(names.label(of: id(0)) == "desk")
        #expect(names.label(of: id(2)) == "twin (\(id(2).short))")
        #expect(names.label(of: id(stranger)) == id(stranger).short)
        #expect(names.absences.map(\.name) == ["laptop"])
    }

    @Test func `a request outwaits its patience while members are loading`() {
        for name in ["desk", "laptop"] { node(name) }
        store(large, at: 0)
        network.loadTime = .seconds(40)
        network.run(for: .seconds(5))
        #expect(prompt(large, from: client()).chain.count == 2)
    }

    @Test func `nothing is downloaded for a model that the circle can't hold`() {
        for name in ["desk", "laptop"] { node(name, layerCount: 2) }
        node("closed", layerCount: 9) { $0.circle.takesModels = false }
        store(large, at: 0)
        network.run(for: .seconds(5))
        guard case .modelTooLarge(let shortage) = prompt(large, from: client()).end else {
            Issue.record("the request should name the shortage")
            return
        }
        #expect(shortage.nodeCount == 2)
        #expect(network.nodes[1].disk.isEmpty && network.nodes[2].disk.isEmpty)
    }

    @Test func `another member steps in for one that is paused or has no disk space`() {
        node("desk")
        node("full") { $0.diskByteLimit = 0 }
        for name in ["laptop", "server"] { node(name) }
        store(large, at: 0)
        network.run(for: .seconds(5))
        let user = client()
        let first = prompt(large, from: user, patience: .seconds(30)).chain
        #expect(first.count == 2 && !first.contains(id(1)))
        let paused = holders(of: large).last ?? 0
        network.act(paused) { node, now, outbox in node.setPresence(.paused, at: now, into: &outbox)
        }
        network.run(for: .seconds(3))
        let second = prompt(large, from: user, patience: .seconds(30)).chain
        #expect(second.count == 2 && !second.contains(id(paused)))
    }

    @Test func `a pinned model holds its memory until it is released`() {
        for name in ["desk", "laptop"] { node(name) }
        for model in [large, other] { store(model, at: 0) }
        network.run(for: .seconds(5))
        let user = client()
        #expect(prompt(large, from: user).chain.count == 2)
        #expect(prompt(other, from: user).chain.count == 2)
        #expect(prompt(large, from: user).chain.count == 2)
        decide(large, isPinned: true, from: user)
        #expect(prompt(other, from: user).end == .memoryInUse)
        let late = node("late", layerCount: 1)
        network.run(for: .seconds(20))
        #expect(holders(of: large) == [0, 1, late])
        decide(large, isPinned: false, from: user)
        #expect(holders(of: large).isEmpty)
        #expect(prompt(other, from: user).chain.count >= 2)
    }

    @Test func `a pinned model takes back its memory without a request`() {
        for name in ["desk", "laptop"] { node(name) }
        for model in [large, other] { store(model, at: 0) }
        network.run(for: .seconds(5))
        let user = client()
        for model in [large, other] { #expect(prompt(model, from: user).chain.count == 2) }
        decide(large, isPinned: true, from: user)
        network.run(for: .seconds(30))
        #expect(holders(of: large) == [0, 1] && holders(of: other).isEmpty)
        // Two pins that don't fit together leave each other alone.
        decide(other, isPinned: true, from: user)
        network.run(for: .seconds(60))
        #expect(holders(of: large) == [0, 1] && holders(of: other).isEmpty)
    }

    @Test func `a client downloads no layers of a pinned model`() {
        for name in ["desk", "laptop"] { node(name) }
        store(large, at: 0)
        network.run(for: .seconds(5))
        let owner = client()
        #expect(prompt(large, from: owner).chain.count == 2)
        decide(large, isPinned: true, from: owner)
        let user = client()
        #expect(Set(prompt(large, from: user).chain) == [id(0), id(1)])
        network.run(for: .seconds(20))
        #expect(network.nodes[user].disk.isEmpty)
    }

    @Test func `a release ends a configured model, but an old one spares a newcomer's`() {
        network.give(large, to: node("desk", layerCount: 6))
        network.run(for: .seconds(8))
        decide(large, isPinned: false, from: client())
        #expect(holders(of: large).isEmpty)
        let late = node("late", layerCount: 6)
        network.give(large, to: late)
        network.run(for: .seconds(10))
        #expect(holders(of: large) == [late])
    }

    @Test func `a node in use serves its circle and refuses strangers`() {
        let desk = node("desk", layerCount: 6) { $0.circle.servesDuring = [.userActive] }
        network.give(large, to: desk)
        network.run(for: .seconds(8))
        let (member, stranger) = (client(), client(isMember: false))
        func set(_ presence: Presence) {
            network.act(desk) { node, now, outbox in
                node.setPresence(presence, at: now, into: &outbox)
            }
        }
        // The stranger still takes the node for idle, so the node itself has to refuse.
        set(.userActive)
        #expect(prompt(large, from: stranger, patience: .seconds(3)).chain.isEmpty)
        #expect(prompt(large, from: client()).chain == [id(desk)])
        set(.paused)
        #expect(prompt(large, from: member, patience: .seconds(3)).chain.isEmpty)
        set(.idle)
        #expect(prompt(large, from: stranger).chain == [id(desk)])
    }

    @Test func `pieces that were handed off during an import make a model that nobody has whole`() {
        for name in ["desk", "laptop"] { node(name) { $0.diskByteLimit = 5 << 20 } }
        network.run(for: .seconds(5))
        let importer = client()
        func handOff(_ piece: PieceEntry, to index: Int) -> Bool? {
            let target = id(index)
            network.act(importer) { node, now, outbox in
                node.handOff(piece, to: target, at: now, into: &outbox)
            }
            network.run(for: .seconds(2))
            network.nodes[importer].node.endHandOff(of: piece)
            return network.nodes[importer].handedOff[piece.root]
        }
        for (index, piece) in large.pieces.enumerated() {
            #expect(handOff(piece, to: index < 4 ? 0 : 1) == true)
        }
        #expect(handOff(other.pieces[1], to: 0) == false)
        #expect(handOff(other.pieces[1], to: 1) == true)
        let absent = Array(repeating: PieceStatus.absent, count: large.pieces.count)
        network.act(importer) { node, now, outbox in
            node.addModel(large.signed, pieces: absent, isServed: false, at: now, into: &outbox)
        }
        #expect(prompt(large, from: importer).chain.count == 2)
        #expect(network.nodes.prefix(2).map(\.disk.count) == [4, 4])
    }

    @Test func `a hand-off goes on after the importer was unreachable`() {
        node("desk")
        let (importer, target, piece) = (client(), id(0), large.pieces[1])
        func offer() {
            network.act(importer) { node, now, outbox in
                node.handOff(piece, to: target, at: now, into: &outbox)
            }
        }
        offer()
        network.run(for: .milliseconds(2))
        network.nodes[importer].side = 1
        network.run(for: .seconds(25))
        network.nodes[importer].side = 0
        for _ in 0..<6 where network.nodes[importer].handedOff.isEmpty {
            offer()
            network.run(for: .seconds(10))
        }
        #expect(network.nodes[importer].handedOff[piece.root] == true)
    }

    @Test(arguments: [false, true])
    func `a client that has been idle fetches the ends of a model that came later`(isMember: Bool) {
        for name in ["desk", "laptop"] { node(name) }
        let (user, digest) = (client(isMember: isMember), large.digest)
        network.run(for: .minutes(5))
        network.give(large, to: 1)
        network.run(for: .seconds(10))
        network.act(user) { node, now, outbox in
            node.findModel(.name("large"), isServed: false, at: now, into: &outbox)
        }
        network.run(for: .seconds(2))
        network.act(user) { node, now, outbox in
            node.fetch(model: digest, pieceIndex: 0, at: now, into: &outbox)
        }
        network.run(for: .seconds(3))
        #expect(network.nodes[user].disk == [large.pieces[0].root])
    }

    @Test func `a name disappears with the node that brought it`() {
        for _ in 0..<2 { network.give(large, to: node(nil)) }
        let (visitor, renamed) = (node(nil), PieceModel(large, renamed: "planted"))
        network.give(renamed, to: visitor)
        func listerCount() -> Int {
            (0..<2).count { network.nodes[$0].node.ownState.holding(of: renamed.digest) != nil }
        }
        network.run(for: .seconds(10))
        #expect(listerCount() == 2)
        network.act(visitor) { node, now, outbox in node.leave(at: now, into: &outbox) }
        network.run(for: .minutes(3))
        #expect(listerCount() == 0)
    }

    @Test(.slow) func `a model may need more members than are asked at once`() {
        let long = PieceModel(name: "long", layerCount: 18, wholeChunkCount: 4)
        let fleet = CircleTests(network: DiskNetwork([long]))
        for number in 0..<18 { fleet.node("car \(number)", layerCount: 1) }
        fleet.store(long, at: 0)
        fleet.network.run(for: .seconds(20))
        #expect(fleet.prompt(long, from: fleet.client(), patience: .seconds(60)).chain.count == 18)
    }

    @Test func `the same weights complete each other under three names`() {
        let (second, third) = (PieceModel(large, renamed: "b"), PieceModel(large, renamed: "c"))
        network.give(large, to: node(nil))
        network.give(second, to: node(nil))
        network.run(for: .seconds(20))
        let user = client(isMember: false)
        network.give(third, to: user, isServed: false)
        for model in [large, second, third] { #expect(prompt(model, from: user).chain.count == 2) }
        // Each engine knows the weights only under its own digest.
        #expect(network.nodes.prefix(2).map(\.openedModel) == [large.digest, second.digest])
        #expect(network.nodes.prefix(2).allSatisfy { $0.loaded.count == 1 })
    }
}

/// Two nodes with 30 MiB each, and models whose layers have 10 MiB.
struct PinnedMemoryTests {
    private func model(_ number: UInt8, layerCount: Int) -> ModelManifest {
        let pieces = (0...layerCount).map {
            PieceEntry(byteCount: 10 << 20, root: Digest.of([number, UInt8($0)], for: .chunk))
        }
        return ModelManifest(
            name: "m", license: "none", layerCount: layerCount, hiddenSize: 4, shape: [],
            pieces: pieces)
    }

    @Test func `a model is blocked only if it would fit without the pinned layers`() {
        let pin = model(0, layerCount: 4)
        let nodes = [LayerRange(0, 3), LayerRange(1, 4)].map { layers in
            var state = NodeState(id: NodeID(Bytes32(pin.digest.bytes)), sequence: 1)
            state.memoryMebibytes = 30
            state.holdings = [
                Holding(model: pin.digest, layers: layers, layerCount: 4, hasEnds: true)
            ]
            return state
        }
        let blocked = (1...7).filter {
            Recruitment.isBlocked(model(1, layerCount: $0), by: [pin], among: nodes)
        }
        #expect(blocked == [3, 4, 5, 6] && !Recruitment.isBlocked(pin, by: [pin], among: nodes))
    }
}
