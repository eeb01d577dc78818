import Identity
import MeshNode
import Primitives
import Testing
import Wire

/// Tests the order in which a client asks its circle, without a node or a network.
@Suite struct RecruitmentTests {
    @Test(arguments: [([1, 19], [1, 0]), ([1, 21], [0, 1]), ([30, 25], [1, 0])])
    func `a node that stores the model goes first only among close ones`(
        milliseconds: [Int], order: [Int]
    ) {
        let sketch = MeshSketch()
        var stored = sketch.holding(0..<0)
        stored.hasAllPieces = true
        let nodes = [0, 1].map { number in
            var state = NodeState(id: MeshSketch.id(number), sequence: 1)
            state.holdings = number == 1 ? [stored] : []
            return SignedState(
                state, record: MeshSketch.record(number), keys: MeshSketch.keys(number))
        }
        let ranked = Recruitment.rank(nodes, for: sketch.model.digest) {
            milliseconds[$0.id == MeshSketch.id(0) ? 0 : 1] * 1_000
        }
        #expect(ranked.map(\.state.id) == order.map(MeshSketch.id))
    }
}
