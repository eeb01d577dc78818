import Identity
import Pipelines
import Primitives
import TestNetwork
import Testing

/// Tests steps that stages can't compute, as when their output is NaN.
struct ComputeFailureTests {
    @Test(arguments: [1, 2, 5])
    func `a step fails over twice, and then ends the request`(failingCount: Int) {
        let network = PipelineNetwork(
            layerCount: 2, Array(repeating: LayerRange(0, 2), count: 6))
        for member in network.members[1...failingCount] { member.abandons = true }
        network.filler = { network, _ in [network.members[network.losses.count + 1].link] }
        network.ask([network.members[1].link], prompt: [3], decodeCount: 4)
        network.run(.seconds(5)) { $0.isDone }
        #expect(network.isRight == (failingCount < 3))
        guard failingCount >= 3 else { return }
        let loss = StageLoss(
            node: network.members[3].keys.id, layers: LayerRange(0, 2),
            cause: .failed(.computeFailed))
        #expect(network.failure == .stageLost(loss))
        #expect(network.members[0].core.client.requestCount == 0)
    }

    @Test(arguments: [
        Float.nan, -.nan, .signalingNaN, .infinity, -.infinity, .greatestFiniteMagnitude,
        -.greatestFiniteMagnitude, .leastNonzeroMagnitude, -0.0,
    ])
    func `a value that is not finite is found at every position`(value: Float) {
        for place in 0..<37 {
            var writer = ByteWriter()
            for index in 0..<37 { writer.write((index == place ? value : -1.5).bitPattern) }
            #expect(Step.isFinite(writer.bytes) == value.isFinite)
        }
    }
}
