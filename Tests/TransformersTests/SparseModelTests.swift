import Checkpoints
import Foundation
import ModelFiles
import Primitives
import Tensors
import TestModels
import Testing
import Transformers

private let ids = (0..<40).map { ($0 * 37 + 11) % 100 }

/// Runs `ids` through a model's layers before `cut`, lets `change` edit the activations, and runs
/// the others.
private func rows(
    of model: LocalModel, cut: Int, _ change: (inout [Float]) -> Void
) -> [Float] {
    let (shape, forward) = (model.shape, Forward(shape: model.shape, kernels: fastestKernels))
    var scratch = ForwardScratch(shape: shape, rowCountMaximum: ids.count)
    var hidden = FloatBuffer(count: ids.count * shape.rowSize)
    model.ends.embed(ids[...], into: &hidden, kernels: fastestKernels)
    for layers in [LayerRange(0, cut), LayerRange(cut, shape.layerCount)] {
        forward.run(
            Array(model.layers[layers.range]), hidden: &hidden, startPosition: 0,
            rowCount: ids.count,
            cache: RequestKVCache(shape: shape, layers: layers, capacity: ids.count),
            scratch: &scratch, pool: SerialFor())
        guard layers.lower == 0 else { break }
        var values = hidden.array()
        change(&values)
        hidden.write(values)
    }
    return hidden.array()
}

/// Returns the error from importing a generated model after replacing text in one of its files.
private func message(_ name: String, _ file: String, _ old: String, _ new: String) throws -> String
{
    let files = try MadeModels.files(try MadeModels.path(name)).map { own in
        guard own.name == file else { return own }
        return NamedRegion(
            name: file, region: Region(own.region.bytes.replacing(old.utf8, with: new.utf8)))
    }
    do {
        _ = try LocalModel(
            try PieceBuilder(try SafetensorsDirectory.open(files, name: name), tokenizerBytes: []))
    } catch {
        return "\(error)"
    }
    return "no error"
}

@Suite struct `a model with sparse attention` {
    @Test(.reference, arguments: ["deepseek32-sparse", "glm5-sparse", "glm52"])
    func `has the bits of full attention within its budget, where an older import ends`(
        name: String
    ) throws {
        for checkpoint in try MadeModels.checkpoints(try MadeModels.path(name)) {
            var (short, compatible) = (checkpoint, checkpoint)
            (short.includesIndexer, compatible.storagePolicy) = (false, .compatible)
            let builders = try [checkpoint, short, compatible].map {
                try PieceBuilder($0, tokenizerBytes: [])
            }
            #expect(builders.map(\.shape.contextLength) == [256, 8, 8])
            #expect(builders.map(\.manifestVersion) == [5, 2, 2])
            let logits = try builders.map { builder in
                var run = LocalRun(
                    try LocalModel(builder), kernels: fastestKernels, positionCount: 8,
                    rowCountMaximum: 8)
                run.append(ids[..<8])
                return run.logits(row: 7)
            }
            #expect(logits[0] == logits[1] && logits[0] == logits[2])
        }
    }

    @Test(arguments: [
        (#""index_topk_pattern": "FFSFSS""#, [2, 4, 5]),
        (#""index_topk_freq": 4, "index_skip_topk_offset": 3"#, [3, 4, 5]),
        (#""index_topk_freq": 2"#, [2, 4]), (#""index_topk_freq": 1"#, []),
    ])
    func `reads which layers reuse a selection`(fields: String, expected: [Int]) throws {
        var builder = DirectoryBuilder()
        builder.configuration = """
            {"model_type": "glm_moe_dsa", "hidden_size": 8, "num_hidden_layers": 6,
             "vocab_size": 4, "tie_word_embeddings": true, \(fields)}
            """
        builder.tensors += ["q_a_proj", "indexer.wq_b"].map {
            ("model.layers.0.self_attn.\($0).weight", [6, 8])
        }
        let shape = try ModelShape(try builder.open())
        let reusing = try #require(shape.attention.indexer).reusingLayers
        #expect(reusing.indices.filter { reusing[$0] } == expected)
        #expect(shape.contextLength == 202_752 && shape.tokenLayerCount == 0)
        // Files without the indexer's weights still work in a short context.
        builder.tensors.removeLast()
        #expect(try ModelShape(try builder.open()).contextLength == 2_048)
    }

    @Test func `takes any selection from a peer for positions that the token may see`() throws {
        let model = try SmallShape.sparse.model()
        let (size, stride) = (model.shape.hiddenSize, model.shape.rowSize)
        func output(_ value: (_ position: Int) -> Float) -> [Float] {
            rows(of: model, cut: 1) { values in
                // The 12 tokens within the budget have no selection.
                for index in 12 * stride..<values.count where index % stride >= size {
                    values[index] = value(index / stride)
                }
            }
        }
        let (first, last) = (output { _ in 0 }, output { Float($0) })
        #expect(first != last)
        for value in [Float.nan, -1, -1e38, 0.5] { #expect(output { _ in value } == first) }
        for value in [Float.infinity, 1e30, 40] { #expect(output { _ in value } == last) }
    }
}

@Suite(.reference) struct `a model in NVFP4` {
    @Test(arguments: [
        ("nemotron-nvfp4", "weight_scale_2", "weight_other_2"),
        ("nemotron-nvfp4", #"weight_scale""#, #"weight_other""#),
        ("qwen3-nvfp4", "weight_global", "weight_others"),
    ])
    func `is refused if scales are missing`(name: String, old: String, new: String) throws {
        let text = try message(name, "model.safetensors", old, new)
        #expect(text.contains("only one of these scales"), "\(text)")
    }

    @Test func `keeps its format, which older nodes do not take`() throws {
        var checkpoint = try MadeModels.checkpoints(try MadeModels.path("qwen3-nvfp4"))[0]
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        #expect(builder.layout(of: 1).formats[.down] == .nvfp4 && builder.manifestVersion == 5)
        checkpoint.storagePolicy = .compatible
        #expect(try PieceBuilder(checkpoint, tokenizerBytes: []).manifestVersion == 1)
    }
}

@Suite struct `a model with n-gram embeddings` {
    /// The values that Qwen3.8-Flash-Next's checkpoint stores.
    @Test func `derives the published hash constants from its configuration`() throws {
        var builder = DirectoryBuilder()
        builder.configuration = """
            {"model_type": "qwen4_exp_text", "hidden_size": 2560, "ple_layer_ids": [2],
             "eos_token_id": 248044}
            """
        builder.tensors = [
            ("model.embed_tokens.weight", [1, 2_560]), ("lm_head.weight", [1, 2_560]),
        ]
        let shape = try ModelShape(try builder.open())
        let ngrams = try #require(shape.ngrams)
        #expect(ngrams.multipliers == [23_703_573_157_769, 20_109_073_645_365, 8_052_911_324_071])
        // The table has 128 shards of 2,500,012 rows, of which fewer than 128 are padding.
        #expect((ngrams.rowCounts.reduce(0, +) + 127) / 128 == 2_500_012 && ngrams.headSize == 160)
        #expect(try ModelShape(decoding: shape.encoded) == shape && shape.tokenLayerCount == 2)
    }

    @Test func `sends them no further than the layer that adds them`() throws {
        let model = try SmallShape.streams.model()
        let shape = model.shape
        for cut in 1..<shape.layerCount {
            _ = rows(of: model, cut: cut) { values in
                let isSent = values.indices.contains {
                    $0 % shape.rowSize >= shape.residualSize && values[$0].bitPattern != 0
                }
                #expect(isSent == (cut < shape.tokenLayerCount))
            }
        }
    }

    @Test(
        .reference,
        arguments: [
            ("config.json", #""seed": 1234"#, #""seed": 7"#, "as config.json implies"),
            ("config.json", #""ple_layer_ids": ["#, #""ple_layer_ids": [1,"#, "one layer"),
            ("config.json", #""sigmoid""#, #""tanh""#, "output_gate_type"),
            ("model.safetensors", "shard_2.", "shard_9.", "per_layer_token_embd.2.weight"),
        ])
    func `is refused if its files disagree`(file: String, old: String, new: String, word: String)
        throws
    {
        let text = try message("qwen4-moe", file, old, new)
        #expect(text.contains(word), "\(text)")
    }

    @Test(.reference) func `has the same weights as safetensors and as GGUF`() throws {
        let builders = try MadeModels.checkpoints(try MadeModels.path("qwen4exp")).map {
            try PieceBuilder($0, tokenizerBytes: [])
        }
        try #require(builders.count == 2 && builders[0].shape == builders[1].shape)
        // The converter rounds the decay rates of recurrent layers differently.
        for index in [0, 2, 4] { #expect(try builders[0].build(index) == builders[1].build(index)) }
    }
}
