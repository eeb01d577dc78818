import JSON
import ModelFiles
import Tensors
import Testing
import Transformers

@Suite struct `the vector of an encoder` {
    @Test func `can be DistilBERT's, which knows no kinds of segments`() throws {
        var builder = DirectoryBuilder()
        builder.configuration = """
            {"model_type": "distilbert", "dim": 8, "hidden_dim": 12, "n_layers": 1, "n_heads": 2,
             "vocab_size": 4, "max_position_embeddings": 16, "activation": "gelu"}
            """
        let names = ["q_lin", "k_lin", "v_lin", "out_lin"].map { "attention.\($0)" }
        let layer: [(name: String, shape: [Int])] =
            names.map { ($0, [8, 8]) } + [("ffn.lin1", [12, 8]), ("ffn.lin2", [8, 12])]
        let norms = ["sa_layer_norm", "output_layer_norm"].map { (name: $0, shape: [8]) }
        builder.tensors = [
            ("distilbert.embeddings.word_embeddings.weight", [4, 8]),
            ("distilbert.embeddings.position_embeddings.weight", [16, 8]),
            ("distilbert.embeddings.LayerNorm.weight", [8]),
            ("distilbert.embeddings.LayerNorm.bias", [8]), ("vocab_projector.bias", [4]),
        ]
        for (name, shape) in layer + norms {
            let whole = "distilbert.transformer.layer.0.\(name)"
            builder.tensors += [(whole + ".weight", shape), (whole + ".bias", [shape[0]])]
        }
        let pieces = try PieceBuilder(builder.open(), tokenizerBytes: [])
        #expect(pieces.shape.attention.headCount == 2 && pieces.shape.feedForward.size == 12)
        let segment = try #require(pieces.layout(of: 0).section(.segment))
        let bytes = try pieces.build(0)[segment.offset..<segment.offset + segment.byteCount]
        #expect(bytes.count == 32 && bytes.allSatisfy { $0 == 0 })
        let vector = try Encoder(pieces, kernels: fastestKernels).embed([1, 2, 3])
        #expect(vector.count == 8 && vector.allSatisfy(\.isFinite))
    }

    @Test func `is the mean of all rows, or the first one, where the model says so`() throws {
        let vectors = try [ModelShape.Pooling.mean, .firstRow].map { pooling in
            let encoder = try randomEncoder(pooling: pooling)
            return [[7], [7, 30, 2]].map { encoder.embed($0) }
        }
        // For a single token, mean pooling equals CLS pooling.
        #expect(vectors[0][0] == vectors[1][0])
        #expect(vectors[0][1] != vectors[1][1])
        for vector in vectors.joined() {
            #expect(abs(vector.reduce(0) { $0 + $1 * $1 } - 1) < 0.001)
        }
    }

    @Test func `is the last row behind the final norm, where a model that writes text has one`()
        throws
    {
        let shape = try makeShape { $0.pooling = .lastRow }
        #expect(!shape.isEncoder)
        let pieces = (0...shape.layerCount).map {
            WeightBytes(copying: RandomModel.piece($0, shape: shape, seed: 5))
        }
        let ids = [7, 30, 2, 99]
        let vector = try Encoder(shape: shape, pieces: pieces, kernels: fastestKernels).embed(ids)
        let model = try LocalModel(shape: shape, pieces: pieces)
        var run = LocalRun(model, kernels: fastestKernels, positionCount: 8, rowCountMaximum: 8)
        run.append(ids[...])
        let row = run.hiddenRows(ids.count).suffix(shape.hiddenSize)
        let layout = PieceLayout.piece(0, of: shape)
        let norm = try #require(layout.section(.finalNorm))
        let weights = (0..<shape.hiddenSize).map { index in
            let bytes = pieces[0].bytes(in: norm.offset + 4 * index..<norm.offset + 4 * index + 4)
            return Float(bitPattern: bytes.reversed().reduce(UInt32(0)) { $0 << 8 | UInt32($1) })
        }
        let weighted = zip(row, weights).map { $0 * $1 }
        let length = weighted.reduce(0) { $0 + $1 * $1 }.squareRoot()
        #expect(zip(vector, weighted).allSatisfy { abs($0 - $1 / length) < 1e-5 })
    }

    @Test func `is known of a folder by what sentence-transformers keep in it`() throws {
        var builder = DirectoryBuilder()
        func pooling() throws -> ModelShape.Pooling? { try ModelShape(builder.open()).pooling }
        #expect(try pooling() == nil)
        builder.others = [("1_Pooling/config.json", "{\"pooling_mode_lasttoken\": true}")]
        #expect(try pooling() == .lastRow)
        let shape = try ModelShape(builder.open())
        #expect(try ModelShape(decoding: shape.encoded) == shape)
        builder.others.append(("modules.json", "[{\"type\": \"a.Dense\"}]"))
        #expect(try pooling() == nil)
        builder.others = [("1_Pooling/config.json", "{\"pooling_mode_mean_tokens\": true}")]
        #expect(try pooling() == nil)
    }

    @Test func `knows positions by their table alone, not by turned heads`() throws {
        let vectors = try [100, 10_000].map { try randomEncoder(rotaryBase: $0).embed([7, 30, 2]) }
        #expect(vectors[0] == vectors[1])
    }
}

private func randomEncoder(
    pooling: ModelShape.Pooling = .mean, rotaryBase: Float = 10_000
) throws -> Encoder {
    let shape = try makeShape(headCount: 4, keyValueHeadCount: 4, rotaryBase: rotaryBase) {
        $0.pooling = pooling
        $0.norms.isLayerNorm = true
        ($0.attention.hasInputBias, $0.attention.hasOutputBias) = (true, true)
        ($0.feedForward.hasBias, $0.feedForward.isGated) = (true, false)
        $0.feedForward.activation = .geluErf
    }
    let pieces = (0...shape.layerCount).map {
        WeightBytes(copying: RandomModel.piece($0, shape: shape, seed: 5))
    }
    return try Encoder(shape: shape, pieces: pieces, kernels: fastestKernels)
}
