import Circle
import MeshNode
import Pipelines
import Primitives
import TestNetwork
import Testing
import Wire

@Suite struct `a long prompt in a household` {
    private let load = RequestLoad(promptTokenCount: 1_200)

    /// Looks for a better chain for ten seconds, as a client does while it reads.
    private func readingChain(_ home: SmallFleet, _ client: Int, _ request: RequestID)
        -> ReadingChain?
    {
        var found: ReadingChain?
        for _ in 0..<10 {
            home.network.act(client) {
                found = $0.readingChain(for: request, readCount: 0, at: $1, into: &$2)
            }
            home.network.run(for: .seconds(1))
        }
        return found
    }

    private func readingTime(_ home: SmallFleet, _ client: Int, _ request: RequestID) -> Double {
        let (host, start) = (home.network.nodes[client], home.network.now)
        let rows = [UInt8](repeating: 0, count: 30 * 4 * home.models[0].signed.manifest.hiddenSize)
        var position = 0
        host.done = []
        home.network.layerTime = .milliseconds(2)
        while host.done.count < 40, home.network.now < start + .minutes(1) {
            home.network.act(client) {
                while position < 1_200,
                    $0.step(
                        request, position: position, rowCount: 30, resultCount: 0, rows: rows,
                        at: $1, into: &$2)
                {
                    position += 30
                }
            }
            home.network.run(for: .milliseconds(20))
        }
        #expect(host.done.count == 40)
        return home.network.now.since(start).seconds
    }

    @Test func `is read by four computers, although the model fits on one`() throws {
        let home = SmallFleet([9, 9, 9, 9], layerCount: 8)
        let client = home.addClient()
        let first = home.open(client, load: load)
        let alone = readingTime(home, client, first)
        let better = try #require(readingChain(home, client, first))
        #expect(home.loaded() == [8, 2, 2, 2, 0] && better.returnCount == nil)
        home.close(first, client)
        var load = load
        load.preferredChain = better.stages
        #expect(alone / readingTime(home, client, home.open(client, load: load)) >= 3.2)
    }

    @Test(arguments: [false, true])
    func `is shared by the nodes after a break`(isPublic: Bool) throws {
        let home = SmallFleet([9, 9, 9], isPublic: isPublic)
        let client = home.addClient()
        home.network.run(for: .minutes(11))
        let better = try #require(readingChain(home, client, home.open(client, load: load)))
        #expect(better.stages.count == 3 && home.loaded() == [6, 2, 2, 0])
    }

    @Test(arguments: [(200, true), (40, false)])
    func `is shared by slow computers if it has a few steps`(tokenCount: Int, isShared: Bool) {
        let home = SmallFleet([9, 9])
        let client = home.addClient()
        let request = home.open(client, load: RequestLoad(promptTokenCount: tokenCount))
        #expect((readingChain(home, client, request) != nil) == isShared)
    }

    @Test func `is not shared with a computer whose results would be computed again`() {
        let home = SmallFleet([9, 9])
        let client = home.addClient(checksNeighbors: true)
        #expect(readingChain(home, client, home.open(client, load: load)) == nil)
        #expect(home.loaded()[1] == 0)
    }

    @Test func `leaves out a computer without AVX2`() throws {
        let home = SmallFleet([9, 9])
        home.addNode(room: 9, hasSlowPrompts: true)
        let client = home.addClient()
        let better = try #require(readingChain(home, client, home.open(client, load: load)))
        #expect(better.stages.count == 2 && home.loaded() == [6, 3, 0, 0])
    }

    @Test func `leaves out a paused computer, and gives a fast one more layers`() throws {
        let home = SmallFleet([7, 7])
        home.addNode(room: 7, speed: 2)
        home.set(.paused, of: 1)
        let client = home.addClient()
        let better = try #require(readingChain(home, client, home.open(client, load: load)))
        #expect(better.stages.map(\.layers.count) == [4, 2] && home.loaded()[1] == 0)
    }

    @Test func `extends a share in the middle, whose neighbor is gone`() throws {
        let home = SmallFleet([12, 12])
        let (client, attic) = (home.addClient(), home.network.nodes[1].node.id)
        let request = home.open(client, load: load)
        home.network.act(client) {
            $0.ask(
                attic, toServe: home.models[0].digest, share: LayerRange(2, 4), at: $1, into: &$2)
        }
        home.network.run(for: .seconds(10))
        #expect(home.loaded() == [6, 2, 0])
        let better = try #require(readingChain(home, client, request))
        #expect(better.stages.map(\.layers.count) == [3, 3])
    }

    @Test func `leaves a share that grows when its computer needs the whole model`() {
        let home = SmallFleet([12, 12])
        let (client, desk) = (home.addClient(), home.network.nodes[0].node.id)
        home.network.run(for: .seconds(2))
        home.network.act(client) {
            $0.ask(desk, toServe: home.models[0].digest, share: LayerRange(0, 2), at: $1, into: &$2)
        }
        home.network.run(for: .seconds(10))
        #expect(home.loaded() == [2, 0, 0])
        #expect(home.ask(client) == [0] && home.loaded() == [6, 0, 0])
    }

    @Test(arguments: [CustomerID.owner, CustomerID(rawValue: 5)])
    func `has cache tags unless it is a customer's`(customer: CustomerID) {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        var load = load
        load.customer = customer
        let request = home.open(client, load: load)
        let canRestore = home.network.nodes[client].node.canRestorePrefix(of: request)
        #expect(home.chain(of: request, client) == [0, 1] && canRestore == (customer == .owner))
    }

    @Test func `is asked for by a node only once its last stage has closed`() {
        let home = SmallFleet([3, 3])
        let client = home.addClient()
        let request = home.open(client, load: load)
        home.network.act(0) { $0.copyBlocks([home.models[0].digest], at: $1, into: &$2) }
        home.network.run(for: .seconds(3))
        #expect(home.network.nodes[1].blockWork.isEmpty)
        home.close(request, client)
        home.network.run(for: .seconds(3))
        #expect(home.network.nodes[1].blockWork.count == 1)
    }

    @Test func `is erased only on nodes that belong to the household`() {
        let home = SmallFleet([3, 3])
        home.network.add { $0.restoresPrefixes = true }
        home.network.run(for: .seconds(5))
        home.network.act(0) { $0.eraseCaches(at: $1, into: &$2) }
        home.network.run(for: .seconds(1))
        #expect(home.network.nodes.map(\.blockWork.count) == [1, 1, 0])
    }
}
