import Identity
import MeshNode
import Pipelines
import Primitives
import Testing
import Trust
import Wire

/// Tests the choice of a request's stages directly, without a node or a network.
@Suite struct ChainPlannerTests {
    private var mesh = MeshSketch()
    private let all = [LayerRange(0, 4)]
    private let stage = MeshSketch.stage
    private let id = MeshSketch.id

    @Test mutating func `the nearest holder is chosen`() {
        mesh.add(1, holding: 0..<4, milliseconds: 9)
        mesh.add(2, holding: 0..<4, milliseconds: 2)
        #expect(mesh.planner.firstChain() == .stages([stage(2, 0..<4)]))
    }

    @Test mutating func `a chain with a cached prefix wins while it is whole and not crowded`() {
        mesh.add(1, holding: 0..<4, milliseconds: 9)
        mesh.add(2, holding: 0..<4, milliseconds: 2)
        let cached = [stage(1, 0..<1), stage(2, 1..<4)]
        mesh.request.load.preferredChain = cached
        #expect(mesh.planner.firstChain() == .stages(cached))
        mesh.states[1]?.activeRequestCount = 3
        #expect(mesh.planner.firstChain() == .stages([stage(2, 0..<4)]))
        mesh.add(1, holding: 1..<4, milliseconds: 9)
        #expect(mesh.planner.firstChain() == .stages([stage(2, 0..<4)]))
    }

    @Test mutating func `requests that start together spread before gossip reports them`() {
        for number in 1...2 { mesh.add(number, holding: 0..<4) }
        mesh.request.load.isBackground = true
        var nodes: [NodeID] = []
        for _ in 0..<16 {
            guard case .stages(let chain) = mesh.planner.firstChain() else { break }
            for stage in chain { mesh.open.add(stage.node, isBackground: true) }
            nodes += chain.map(\.node)
        }
        #expect(nodes.count == 16 && (7...9).contains(nodes.count { $0 == id(1) }))
    }

    @Test mutating func `the client's own batch does not drive a chat from its cached prefix`() {
        for number in 1...2 { mesh.add(number, holding: 0..<4) }
        let cached = [stage(1, 0..<4)]
        mesh.request.load.preferredChain = cached
        mesh.states[1]?.activeRequestCount = 16
        for _ in 0..<16 { for stage in cached { mesh.open.add(stage.node, isBackground: true) } }
        #expect(mesh.planner.firstChain() == .stages(cached))
    }

    @Test mutating func `a holder with slow prompts runs only the layers that no other has`() {
        mesh.add(1, holding: 0..<4, milliseconds: 9)
        mesh.states[1]?.activeRequestCount = 3
        mesh.add(2, holding: 0..<4)
        let slow = NodeRecord(
            keys: MeshSketch.keys(2), sequence: 1, addresses: [MeshSketch.publicAddress(2)],
            reach: Reach(), capabilities: .slowPrompts)
        mesh.profiles[2] = PeerProfile(id(2), record: slow)
        mesh.profiles[2]?.measuredRoundTrip = .milliseconds(1)
        #expect(mesh.planner.firstChain() == .stages([stage(1, 0..<4)]))
        mesh.add(1, holding: 0..<3)
        let last = StageAssignment(record: slow, layers: LayerRange(3, 4))
        #expect(mesh.planner.firstChain() == .stages([stage(1, 0..<3), last]))
    }

    @Test mutating func `a suspected holder is chosen only if there is no other`() {
        mesh.add(1, holding: 0..<4)
        mesh.profiles[1]?.isSuspected = true
        #expect(mesh.planner.firstChain() == .stages([stage(1, 0..<4)]))
        mesh.add(2, holding: 0..<4, milliseconds: 80)
        #expect(mesh.planner.firstChain() == .stages([stage(2, 0..<4)]))
    }

    @Test mutating func `avoided, busy and rival nodes and other regions are never chosen`() {
        for number in 1...4 { mesh.add(number, holding: 0..<4) }
        mesh.add(5, holding: 0..<3)
        mesh.request.avoided = [id(1)]
        mesh.states[2]?.presence = .userActive
        mesh.rivals = [Party(id(3))]
        mesh.profiles[4]?.isInRegion = false
        #expect(mesh.planner.firstChain() == .missing([LayerRange(3, 4)]))
    }

    @Test mutating func `a provider record counts unless gossip says that its node is in use`() {
        mesh.advertise(1, holding: 0..<4)
        #expect(mesh.planner.firstChain() == .stages([stage(1, 0..<4)]))
        mesh.add(1, holding: 0..<4)
        mesh.states[1]?.presence = .userActive
        #expect(mesh.planner.firstChain() == .missing(all))
    }

    @Test mutating func `a holder that refused is skipped, but its layers count as held`() {
        mesh.add(1, holding: 0..<4)
        let loss = mesh.lose(stage(1, 0..<4), .refused(.busy))
        #expect(mesh.planner.firstChain() == .missing(all))
        #expect(mesh.planner.areHeld(all))
        #expect(mesh.planner.obstacle(to: all, isLoadingHere: true) == .failed(.stageLost(loss)))
    }

    @Test mutating func `an obstacle says why the holders cannot be used`() {
        #expect(mesh.planner.obstacle(to: all, isLoadingHere: false) == nil)
        #expect(mesh.planner.obstacle(to: all, isLoadingHere: true) == .loadingHere(all))
        mesh.add(1, holding: 0..<4)
        mesh.trust.privateLayerCount = 1
        #expect(mesh.planner.obstacle(to: all, isLoadingHere: false) == .holdersNotAllowed(all))
        mesh.request.load.precision.activations = .q8
        let obstacle = mesh.planner.obstacle(to: all, isLoadingHere: false)
        #expect(obstacle == .holdersIncompatible(all, Precision(activations: .q8)))
    }

    @Test mutating func `a successor is a single node from outside the chain`() {
        mesh.chain = [stage(1, 0..<2), stage(2, 2..<4)]
        for (number, layers) in [(1, 0..<2), (2, 0..<4), (3, 0..<1), (4, 1..<2)] {
            mesh.add(number, holding: layers)
        }
        #expect(mesh.planner.successor(of: id(1), LayerRange(0, 2)) == nil)
        mesh.add(5, holding: 0..<3)
        #expect(mesh.planner.successor(of: id(1), LayerRange(0, 2)) == stage(5, 0..<2))
    }

    @Test mutating func `the spares of a stage are the three nearest other holders`() {
        mesh.chain = [stage(1, 0..<4)]
        mesh.ownState.holdings = [mesh.holding(0..<4)]
        mesh.add(1, holding: 0..<4)
        for number in 2...5 { mesh.add(number, holding: 0..<4, milliseconds: 10 - number) }
        #expect(mesh.planner.spares().map(\.id) == [5, 4, 3].map(id))
    }

    @Test mutating func `recruits without requests and with redundant layers come first`() {
        mesh.chain = [stage(1, 0..<2)]
        mesh.add(1, holding: 0..<2)
        mesh.add(2, holding: 0..<2)
        mesh.states[2]?.activeRequestCount = 1
        mesh.add(3, holding: 2..<3)
        mesh.add(4, holding: 0..<2, milliseconds: 9)
        mesh.add(5, holding: 0..<2, milliseconds: 5)
        mesh.add(6, holding: 0..<2)
        mesh.profiles[6]?.isSuspected = true
        #expect(mesh.planner.recruits() == [5, 4, 3, 2].map(id))
    }
}

/// Tests the replacement of a lost stage. Nodes 1 to 4 run one layer each, and node 2 is lost.
@Suite struct FailoverSearchTests {
    private var mesh = MeshSketch()
    private let stage = MeshSketch.stage

    init() {
        mesh.chain = (1...4).map { MeshSketch.stage($0, $0 - 1..<$0) }
        for number in 1...4 { mesh.add(number, holding: number - 1..<number) }
        _ = mesh.lose(mesh.chain[1], .unreachable)
    }

    /// Runs a failover search until its first success or its last attempt.
    private func search(silent: [Int] = [], isOffline: Bool = false)
        -> (stages: [StageAssignment]?, attemptCount: Int, missing: [LayerRange])
    {
        var search = FailoverSearch(
            mesh.planner, silentStages: silent.map(MeshSketch.id), isOffline: isOffline)
        var attemptCount = 0
        while let reach = search.nextReach {
            attemptCount += 1
            let gap = ChainPlanner.Gap(max(0, 1 - reach)..<min(4, 2 + reach), of: mesh.chain)
            if let found = search.fill([gap]) {
                return (found.flatMap(\.stages), attemptCount, search.missing)
            }
        }
        return (nil, attemptCount, search.missing)
    }

    @Test mutating func `a spare holder replaces only the lost stage`() {
        mesh.add(5, holding: 0..<4)
        let result = search()
        #expect(result.stages == [stage(5, 1..<2)] && result.missing.isEmpty)
    }

    @Test mutating func `without a spare, an adjacent stage takes over the lost layers`() {
        mesh.add(1, holding: 0..<2)
        let result = search()
        #expect(result.stages == [stage(1, 0..<2), stage(3, 2..<3)] && result.attemptCount == 2)
    }

    @Test mutating func `the whole chain is reassigned if only a distant stage can help`() {
        mesh.add(4, holding: 0..<4)
        let result = search()
        #expect(result.stages == [stage(4, 0..<4)] && result.attemptCount == 3)
    }

    @Test mutating func `a suspected spare comes last, and its layers still count as missing`() {
        mesh.add(5, holding: 1..<2)
        mesh.profiles[5]?.isSuspected = true
        let result = search()
        #expect(result.stages == [stage(5, 1..<2)] && result.attemptCount == 4)
        #expect(result.missing == [LayerRange(1, 2)])
    }

    @Test mutating func `a silent stage gets no new layers`() {
        mesh.add(1, holding: 0..<2)
        let result = search(silent: [1])
        #expect(result.stages == nil && result.missing == [LayerRange(1, 2)])
    }

    @Test mutating func `an offline node considers only itself`() {
        mesh.add(5, holding: 1..<2)
        #expect(search(isOffline: true).stages == nil)
        mesh.ownState.holdings = [mesh.holding(1..<2)]
        #expect(search(isOffline: true).stages == [stage(0, 1..<2)])
    }

    @Test mutating func `one node never fills two gaps`() {
        mesh.states[4] = nil
        mesh.add(5, holding: 0..<4)
        var search = FailoverSearch(mesh.planner, silentStages: [], isOffline: false)
        let found = search.fill([1..<2, 3..<4].map { ChainPlanner.Gap($0, of: mesh.chain) })
        #expect(found == nil && search.missing == [LayerRange(3, 4)])
    }
}
