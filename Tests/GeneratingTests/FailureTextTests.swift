import Generating
import MeshNode
import Primitives
import Testing

/// Tests the messages for a model that is too large for the nodes that serve it.
@Suite struct FailureTextTests {
    private func large(nodes: Int, lent: UInt64) -> RequestEnd {
        .modelTooLarge(
            ModelShortage(
                neededByteCount: 59_402_000_000, lentByteCount: lent, nodeCount: nodes,
                missingByteCount: 16_500_000_000))
    }

    @Test func `who lends as much as is said to be missing has enough`() {
        // 15.37 and 55.32 GiB.
        let end = large(nodes: 4, lent: 40 << 30)
        #expect(
            FailureText.sentence(for: end, model: "large")
                == "large is too large by 15.4 GiB for the 4 nodes that serve it: its layers need "
                + "55.4 GiB, and those nodes offer 40.0 GiB (a node holds only whole layers). "
                + "Close other programs, add a computer, or offer more with "
                + "bored node --memory SIZE.")
        #expect(
            WaitText.words(for: end, model: "large")
                == "large is too large by 15.4 GiB for the 4 nodes that serve it: waiting for more "
                + "memory")
    }

    @Test func `small sizes are told in mebibytes, and one node as one`() {
        let sentence = FailureText.sentence(for: large(nodes: 1, lent: 5 << 20), model: "large")
        #expect(sentence.contains("for the node that serves it:"))
        #expect(sentence.contains("and that node offers 5.0 MiB ("))
    }
}
