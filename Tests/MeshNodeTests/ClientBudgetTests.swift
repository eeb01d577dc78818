import Circle
import Identity
import MeshNode
import Pipelines
import Placement
import Primitives
import TestNetwork
import TestNodes
import Testing
import Wire

/// The computer has room for seven layers, and each model has six.
@Suite struct `a client that runs layers by itself` {
    private let home = SmallFleet([7])

    /// Adds a client with a budget of its own, to which the node leaves the models.
    private func addClient() -> Int {
        home.network.act(0) { node, _, _ in node.setStarved(true) }
        let client = home.network.add(on: 0) {
            ($0.flags, $0.circle.key, $0.circle.isHome) = ([.transient], .fleet, true)
            $0.runsOwnLayers = true
            $0.memoryByteCount = 10 * SmallFleet.layer
            $0.memoryBudget = MemoryBudget(
                total: $0.memoryByteCount, available: $0.memoryByteCount,
                ceiling: 7 * SmallFleet.layer)
        }
        for model in home.models { home.network.give(model, to: client, isServed: false) }
        return client
    }

    private func obstacle(to request: RequestID, of client: Int) -> RequestEnd? {
        var found: [RequestEnd?] = []
        home.network.act(client) { node, now, _ in found.append(node.obstacle(to: request, at: now))
        }
        return found[0]
    }

    @Test func `does not take the memory that its node has given back`() {
        let client = home.addClient()
        home.ask(client)
        home.leave(layers: 5, on: 0)
        #expect(home.ask(client).isEmpty)
        #expect(home.loaded() == [0, 0])
    }

    @Test func `asks a node without memory again, but less than twice a second`() {
        home.leave(layers: 5, on: 0)
        _ = home.open(home.addClient())
        #expect((2..<20).contains(home.network.nodes[0].ownerQuestionCount))
    }

    @Test(arguments: [0, 20])
    func `unloads a deleted model, even one that is still loading`(loadSeconds: Int) {
        let client = addClient()
        home.network.loadTime = .seconds(loadSeconds)
        home.ask(client)
        home.network.act(client) { $0.modelDeleted(home.models[0].digest, at: $1, into: &$2) }
        home.network.run(for: .seconds(30))
        #expect(home.loaded() == [0, 0])
    }

    @Test func `waits while its node runs another model, and then gets its turn`() {
        let client = home.addClient()
        let first = home.open(client)
        let second = home.open(client, model: 1)
        #expect(home.loaded(1) == [0, 0])
        home.close(first, client)
        #expect(home.chain(of: second, client) == [0])
    }

    @Test func `gives its layers back to other programs, and takes them again later`() {
        let client = addClient()
        #expect(home.ask(client) == [client])
        home.leave(layers: 5, on: client)
        #expect(home.loaded() == [0, 0])
        home.leave(layers: 10, on: client)
        #expect(home.ask(client) == [client])
    }

    @Test func `holds on to its layers while they still fit`() {
        let client = addClient()
        home.ask(client)
        home.leave(layers: 7, on: client)
        #expect(home.loaded() == [0, 6])
    }

    @Test func `runs a waiting request when the memory is free`() {
        let client = addClient()
        home.leave(layers: 6, on: client)
        let request = home.open(client)
        #expect(home.chain(of: request, client).isEmpty)
        home.leave(layers: 10, on: client)
        #expect(home.chain(of: request, client) == [client])
    }

    @Test(arguments: [10_100, 10_300, 10_500])
    func `uses memory that is freed just before a request would give up`(milliseconds: Int) {
        let (client, model) = (addClient(), home.models[0].digest)
        home.leave(layers: 6, on: client)
        home.network.act(client) {
            _ = $0.openRequest(
                model: model, positionLimit: 8, patience: .milliseconds(milliseconds + 10),
                allowed: [$0.id], at: $1, into: &$2)
        }
        home.network.run(for: .milliseconds(milliseconds))
        home.leave(layers: 10, on: client)
        #expect(home.network.nodes[client].ended == [:])
        #expect(home.loaded() == [0, 6])
    }

    @Test func `gives up on a model that does not fit, without loading parts of it in turn`() {
        let client = addClient()
        home.leave(layers: 6, on: client)
        var requests: [RequestID] = []
        home.network.act(client) {
            requests.append(
                $0.openRequest(
                    model: home.models[0].digest, positionLimit: 8, patience: .seconds(15),
                    allowed: [], at: $1, into: &$2))
        }
        home.network.run(for: .seconds(20))
        #expect(obstacle(to: requests[0], of: client) == nil)
        #expect(home.loaded() == [0, 0])
    }

    @Test func `unloads an unused model to fit another`() {
        let client = addClient()
        home.ask(client)
        let request = home.open(client, model: 1)
        home.leave(layers: 10, on: client)
        #expect(home.chain(of: request, client) == [client])
        #expect(home.loaded() == [0, 0])
        #expect(home.loaded(1) == [0, 6])
    }
}
