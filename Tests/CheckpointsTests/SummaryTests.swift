import Checkpoints
import ModelFiles
import Testing

/// Tests `CheckpointSummary`.
struct SummaryTests {
    @Test func `a file tells what it is, also where it can't be run`() throws {
        var builder = GGUFBuilder()
        builder.add("general.architecture", "unheard-of")
        builder.add("unheard-of.block_count", 3)
        builder.add("unheard-of.nextn_predict_layers", 1)
        builder.add("unheard-of.expert_count", 8)
        builder.addFloats("token_embd.weight", [8, 4])
        builder.addFloats("blk.0.odd", [2])
        // A huge tensor of an unknown type.
        builder.addTensor("blk.1.odd", [1 << 31, 1 << 31, 4], type: 99, [])
        let summary = CheckpointSummary(try builder.open())
        #expect(summary.architecture == "unheard-of")
        #expect(summary.license.isEmpty && summary.contextLength == nil)
        #expect(summary.layerCount == 2)
        #expect(summary.expertCount == 8 && summary.parameterCount == 34)
        #expect(summary.types == ["F32", "GGML's number 99"] && summary.byteCount == 136)
    }
}
