import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct `a node that computes for its owner` {
    private let home = SmallFleet([7])

    @Test(arguments: [Presence.idle, .paused])
    func `loads a model once for all clients, and announces nothing`(presence: Presence) {
        home.set(presence)
        #expect(home.ask(home.addClient()) == [0] && home.ask(home.addClient()) == [0])
        #expect(home.loaded() == [6, 0, 0])
        let holdings = home.network.nodes[0].node.ownState.holdings
        #expect(holdings.isEmpty)
    }

    @Test func `refuses another computer that claims to be its own`() {
        home.set(.paused)
        home.ask(home.addClient())
        #expect(home.ask(home.addClient(isOwner: false)).isEmpty)
    }

    @Test func `replaces an unused model, and unloads the last one in time`() {
        let client = home.addClient()
        home.ask(client)
        #expect(home.ask(client, model: 1) == [0] && home.loaded() == [0, 0])
        home.network.run(for: .minutes(9))
        #expect(home.loaded(1) == [6, 0])
        home.network.run(for: .minutes(2))
        #expect(home.loaded(1) == [0, 0])
    }

    @Test(arguments: [0, 30, 900]) func `keeps a model for as long as it is told`(seconds: Int) {
        let client = home.addClient()
        home.ask(client)
        home.network.act(client) {
            $0.keep(home.models[0].digest, seconds: seconds, at: $1, into: &$2)
        }
        #expect(!home.network.run(for: .seconds(seconds)) { home.loaded() == [0, 0] })
        #expect(home.network.run(for: .seconds(3)) { home.loaded() == [0, 0] })
    }

    @Test func `leaves a model to the client while other programs take the CPUs`() {
        home.network.act(0) { node, _, _ in node.setStarved(true) }
        let client = home.addClient()
        #expect(home.ask(client) == [client])
        home.network.act(0) { node, _, _ in node.setStarved(false) }
        home.network.run(for: .minutes(11))
        #expect(home.ask(client) == [0] && home.loaded() == [6, 0])
    }

    @Test func `is waited for while it loads a model that it serves`() {
        home.network.loadTime = .seconds(8)
        home.network.give(home.models[0], to: 0)
        home.network.run(for: .seconds(3))
        #expect(home.ask(home.addClient()) == [0])
        home.network.run(for: .seconds(10))
        #expect(home.loaded() == [6, 0])
    }

    @Test func `gives the memory back to other programs`() {
        home.ask(home.addClient())
        home.leave(layers: 5, on: 0)
        #expect(home.loaded() == [0, 0])
    }
}
