import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct `the shares of a household` {
    @Test func `are copied once, and saved`() throws {
        let home = SmallFleet([4, 4])
        #expect(home.ask(home.addClient()) == [0, 1] && home.loaded() == [4, 2, 0])
        let other = home.network.nodes[1]
        let (saved, model) = (
            try SharedModels(decoding: other.sharedModels.encoded), home.models[0].digest
        )
        #expect(other.disk.count == 2 && saved.share(of: model) == other.loaded[model])
    }

    @Test func `make way for each other's models`() {
        let home = SmallFleet([4, 4])
        let client = home.addClient()
        for model in [0, 1, 0] { #expect(home.ask(client, model: model) == [0, 1]) }
    }

    @Test func `stay unloaded when the model that replaced them is stopped`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        for model in [0, 1] { home.ask(client, model: model) }
        home.network.act(client) { $0.keep(home.models[1].digest, seconds: 0, at: $1, into: &$2) }
        home.network.run(for: .minutes(2))
        #expect(home.loaded(0) == [0, 0, 0] && home.loaded(1) == [0, 0, 0])
        #expect(home.ask(client) == [0, 1])
    }

    @Test func `give a node that reads experts from disk only what the others can't hold`() {
        let home = SmallFleet([2, 1])
        home.addNode(room: 2, expertPercent: 50)
        #expect(home.ask(home.addClient()) == [0, 1, 2] && home.loaded() == [2, 1, 3, 0])
    }

    @Test func `use the layers that a repeated import has restored`() {
        let home = SmallFleet([3, 3])
        let (client, model) = (home.addClient(isOwner: false), home.models[0])
        func store(_ indices: Range<Int>, on index: Int) {
            var inventory = Inventory(of: home.network.nodes[index].node.id)
            inventory.copies = [
                ModelCopy(of: model.digest, name: "one", hasPiece: (0...6).map(indices.contains))
            ]
            home.network.nodes[index].disk = Set(model.pieces[indices].map(\.root))
            home.network.act(index) { $0.setInventory(inventory, at: $1, into: &$2) }
        }
        for (index, kept) in [(0, 0..<3), (1, 4..<7), (client, 0..<1)] {
            home.network.give(model, to: index, isServed: false)
            store(0..<7, on: index)
            store(kept, on: index)
        }
        #expect(home.ask(client).isEmpty)
        store(0..<4, on: 0)
        #expect(home.ask(client) == [0, 1])
    }

    @Test func `let a second model wait for a long response`() {
        let home = SmallFleet([4, 4])
        let client = home.addClient()
        let (first, second) = (home.open(client), home.open(client, model: 1))
        home.network.run(for: .minutes(1))
        home.close(first, client)
        #expect(home.network.run(for: .seconds(10)) { home.chain(of: second, client) == [0, 1] })
    }

    @Test func `keep running for the owner of a paused node`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        let request = home.open(client)
        home.set(.paused)
        let count = home.network.nodes[0].node.stageCount
        #expect(count == 1 && home.network.nodes[0].openedCacheCount == 1)
        home.close(request, client)
        home.set(.idle)
        #expect(home.loaded() == [3, 3, 0])
        home.set(.paused)
        #expect(home.loaded() == [0, 3, 0] && home.ask(client) == [0, 1])
    }

    @Test func `move to a faster computer between requests`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        home.ask(client)
        let fast = home.addNode(room: 3, speed: 4)
        for _ in 0..<2 {
            home.network.run(for: .seconds(30))
            #expect(home.ask(client) == [0, 1])
        }
        #expect(home.ask(client).contains(fast) && home.loaded().reduce(0, +) == 6)
    }

    @Test func `move in mid-request when other programs need the memory`() {
        let home = SmallFleet([4, 4])
        let client = home.addClient()
        let request = home.open(client)
        home.leave(layers: 4, on: 0)
        #expect(home.loaded() == [2, 4, 0] && home.network.nodes[client].ended.isEmpty)
        home.leave(layers: 1, on: 0)
        #expect(home.loaded() == [0, 4, 0] && home.network.nodes[client].ended[request] != nil)
    }

    @Test func `are given up for an older node`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        home.ask(client)
        let older = home.addNode(room: 3, takesLayers: false)
        home.network.give(home.models[0], to: older)
        home.set(.paused, of: 1)
        #expect(home.ask(client) == [0, older])
    }
}
