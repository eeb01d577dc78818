import MeshNode
import Pipelines
import Primitives
import Testing
import Wire

/// Tests the load limits that an entry puts in its offers, without a node or a network.
@Suite struct LoadLimitTests {
    private var mesh = MeshSketch()

    init() { (mesh.isOnInternet, mesh.request.load.isBackground) = (true, true) }

    private mutating func add(_ number: Int, holding layers: Range<Int>, milliseconds: Int = 200) {
        mesh.add(number, holding: layers)
        mesh.states[number]?.layerMicroseconds = 1_000 * milliseconds
    }

    /// Opens chains until there is no room, and returns each node's stages by its number.
    private mutating func fill() -> [Int] {
        var nodes: [NodeID] = []
        while nodes.count < 1_000, case .stages(let chain) = mesh.planner.firstChain() {
            for stage in chain { mesh.open.add(stage.node, isBackground: true) }
            nodes += chain.map(\.node)
        }
        return mesh.states.keys.sorted().map { number in nodes.count { $0 == MeshSketch.id(number) }
        }
    }

    @Test mutating func `a batch fills eight slots of each node with the whole model`() {
        for number in 1...8 { add(number, holding: 0..<4, milliseconds: 100 * number) }
        #expect(fill() == Array(repeating: 8, count: 8))
    }

    @Test mutating func `on a chain, a node's slots follow its speed`() {
        let times = [100, 200, 200, 400]
        for number in 0..<8 {
            add(number + 1, holding: number < 4 ? 0..<2 : 2..<4, milliseconds: times[number % 4])
        }
        #expect(fill() == [18, 9, 9, 4, 18, 9, 9, 4])
    }

    @Test mutating func `a refusal keeps a batch off a node, but not a chat`() throws {
        for number in 1...8 { add(number, holding: 0..<4) }
        var stage = MeshSketch.stage(1, 0..<4)
        stage.terms = StageTerms(isBackground: true, loadLimit: 8)
        mesh.refused.add(stage, beside: mesh.open, at: mesh.now)
        #expect(fill() == [0] + Array(repeating: 8, count: 7))
        mesh.request.load.isBackground = false
        guard case .stages(let chain) = mesh.planner.firstChain() else {
            Issue.record("A chat found no room beside a batch.")
            return
        }
        #expect(chain.map(\.terms) == [StageTerms(loadLimit: 1)])
    }

    @Test(arguments: [(7, true), (8, false)])
    mutating func `a small swarm or a LAN gets no load limit`(count: Int, isOnInternet: Bool) {
        for number in 1...count { add(number, holding: 0..<4) }
        mesh.isOnInternet = isOnInternet
        #expect(fill().reduce(0, +) == 1_000)
    }
}
