import Circle
import Identity
import MeshNode
import Primitives
import TestNetwork
import TestNodes
import Testing
import Wire

@Suite struct `the reasons for loaded layers` {
    /// Adds a client that has no models, and lets it meet the nodes.
    private func visit(_ home: SmallFleet) -> Int {
        let client = home.network.add {
            $0.flags = [.transient]
            $0.circle.key = .fleet
            $0.circle.isHome = true
        }
        home.network.run(for: .seconds(3))
        return client
    }

    /// What each node tells a client that asks.
    private func reasons(in home: SmallFleet, nodeCount: Int) -> [[ClaimReason]] {
        let asker = visit(home)
        home.network.act(asker) { $0.askInventories(at: $1, into: &$2) }
        home.network.run(for: .seconds(1))
        return (0..<nodeCount).map { index in
            let id = home.network.nodes[index].node.id
            return home.network.nodes[asker].node.loadedRanges(on: id).map(\.reason)
        }
    }

    private func pin(in home: SmallFleet) {
        home.network.act(visit(home)) {
            _ = $0.propose(home.models[0].digest, isPinned: true, at: $1, into: &$2)
        }
        home.network.run(for: .seconds(30))
    }

    @Test func `a layout is the reason until the model is pinned`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        home.ask(client)
        #expect(reasons(in: home, nodeCount: 2) == [[.layout], [.layout]])
        pin(in: home)
        #expect(reasons(in: home, nodeCount: 2) == [[.pinned], [.pinned]])
    }

    @Test func `a paused node has layers only for its owner`() {
        let home = SmallFleet([7])
        let client = home.addClient()
        home.set(.paused)
        home.ask(client)
        #expect(reasons(in: home, nodeCount: 1) == [[.owner]])
    }

    @Test func `a pinned model is served by the node that first offers it to a peer`() {
        let home = SmallFleet([3, 3])
        pin(in: home)
        #expect(reasons(in: home, nodeCount: 2) == [[.pinned], [.pinned]])
    }
}
