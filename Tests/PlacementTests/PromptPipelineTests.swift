import Placement
import Primitives
import Testing
import Wire

@Suite struct `a pipeline for a prompt` {
    private func reader(
        _ number: UInt64, _ layers: Range<Int> = 0..<48, time: Double = 1, limit: Int = .max
    ) -> PromptPipeline.Reader {
        PromptPipeline.Reader(
            NodeID(Bytes32(first: number, second: 0, third: 0, fourth: 0)),
            layers: LayerRange(layers.lowerBound, layers.upperBound), layerLimit: limit,
            layerTime: time)
    }

    private func split(_ readers: PromptPipeline.Reader...) -> [Range<Int>]? {
        PromptPipeline(layerCount: 48, readers: readers)?.stages.map(\.layers.range)
    }

    @Test func `follows the speeds, but not their noise`() {
        #expect(split(reader(1), reader(2, time: 1.2)) == [0..<24, 24..<48])
        #expect(split(reader(1), reader(2, time: 3)) == [0..<36, 36..<48])
        #expect(split(reader(1), reader(2, time: 60)) == [0..<48])
    }

    @Test func `puts a spare computer between two that hold a half each`() {
        #expect(
            split(reader(1, 0..<24), reader(2, 24..<48), reader(3)) == [0..<16, 16..<32, 32..<48])
    }

    @Test func `stays within the layers and the memory of each computer`() {
        #expect(split(reader(1), reader(2, limit: 10)) == [0..<38, 38..<48])
        #expect(split(reader(1), reader(2, 0..<20)) == [0..<20, 20..<48])
        #expect(split(reader(1, 0..<20), reader(2, 21..<48)) == nil)
    }
}
