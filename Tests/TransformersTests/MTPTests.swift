import Checkpoints
import Foundation
import ModelFiles
import Primitives
import Tensors
import TestFigures
import TestModels
import TestVectors
import Testing
import Transformers

@Suite struct `the MTP layer of a model` {
    @Test(.reference, arguments: ["hf", "rand-qwen35moe-F16.gguf"])
    func `drafts what the reference drafts`(file: String) throws {
        // Generated models bring their own drafts. Tests/Vectors has those for the fixed set.
        let vectors =
            try ReferenceModels.contains("reference/mtp.json")
            ? ReferenceModels.decode(DraftVectors.self, "reference/mtp.json")
            : VectorFiles.load(DraftVectors.self, "mtp.json")
        try check(vectors, "random/rand-qwen35moe/" + file)
    }

    @Test(
        .referenceDrafters,
        arguments: [("deepseek4", "")]
            + ["qwen4exp", "glm53-published", "nemotron-published"].flatMap {
                [($0, ""), ($0, "/model.gguf")]
            })
    func `drafts what the reference drafts in other families`(name: String, file: String) throws {
        let vectors = try ReferenceModels.decode(
            DraftVectors.self, "drafters/\(name)/reference.json")
        try check(vectors, "drafters/" + name + file)
    }

    private func check(_ vectors: DraftVectors, _ path: String) throws {
        let builder = try PieceBuilder(try ReferenceModels.checkpoint(path), tokenizerBytes: [])
        let model = try LocalModel(builder)
        try #require(builder.pieceCount == model.shape.layerCount + 2)
        let piece = WeightBytes(copying: try builder.build(builder.pieceCount - 1))
        let drafter = MTPDrafter(
            try MTPLayer(piece, ends: model.ends), sampling: .greedy,
            promptCount: vectors.ids.count, kernels: fastestKernels, pool: SerialFor())
        vectors.check(drafter, for: model)
    }

    @Test(.reference) func `is imported for DeepSeek V3, unless an older import is repeated`()
        throws
    {
        let path = "random/rand-deepseek3/hf/"
        let files = try ["config.json", "model.safetensors"].map {
            NamedRegion(
                name: $0.replacing("model.", with: "main."),
                region: Region(try ReferenceModels.bytes(path + $0)))
        }
        let weights = files[1].region.bytes
        let length = weights.prefix(8).reversed().reduce(0) { $0 << 8 | Int($1) }
        let header = try JSONSerialization.jsonObject(with: Data(weights[8..<8 + length]))
        // As published, it is a fifth layer with its own copies of the embedding and head.
        var tensors = [
            ("enorm", [64]), ("hnorm", [64]), ("eh_proj", [64, 128]), ("shared_head.norm", [64]),
            ("embed_tokens", [1_024, 64]), ("shared_head.head", [1_024, 64]),
        ].map { (name: "model.layers.4.\($0).weight", shape: $1) }
        for (name, entry) in try #require(header as? [String: [String: Any]])
        where name.hasPrefix("model.layers.3.") {
            let shape = try #require(entry["shape"] as? [Int])
            tensors.append((name.replacing("layers.3.", with: "layers.4."), shape))
        }
        let own = NamedRegion(
            name: "mtp.safetensors", region: Region(DirectoryBuilder.safetensors(tensors)))
        var checkpoint = try SafetensorsDirectory.open(files + [own], name: "deepseek")
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        try #require(builder.pieceCount == 6)
        let model = try LocalModel(builder)
        let layer = try MTPLayer(WeightBytes(copying: try builder.build(5)), ends: model.ends)
        let drafted = try answer(model, layer, temperature: 0)
        #expect(drafted.answerIDs == (try answer(model, nil, temperature: 0).answerIDs))
        #expect(MTPLayer.defect(in: checkpoint) == nil)
        #expect(MTPLayer.defect(in: try SafetensorsDirectory.open(files, name: "none")) == nil)
        let rest = NamedRegion(
            name: own.name, region: Region(DirectoryBuilder.safetensors(Array(tensors[1...]))))
        let defect = MTPLayer.defect(in: try SafetensorsDirectory.open(files + [rest], name: "cut"))
        #expect("\(try #require(defect))".contains("enorm"))
        checkpoint.includesMTPLayer = false
        #expect(try PieceBuilder(checkpoint, tokenizerBytes: []).pieceCount == 5)
    }

    @Test(
        .slow,
        arguments: [
            SmallShape.deltaNet, .latentTwoTerms, .sinks, .sparse, .streams, .streamsTwoTerms,
            .mamba,
            .kimiDelta, .compressed, .compressedTwoTerms,
        ], [0, 1] as [Float])
    func `never changes the text`(small: SmallShape, temperature: Float) throws {
        let model = try small.model()
        let piece = RandomModel.piece(2, shape: try model.shape.mtpShape(), seed: 5)
        let layer = try MTPLayer(WeightBytes(copying: piece), ends: model.ends)
        let plain = try answer(model, nil, temperature: temperature)
        let drafted = try answer(model, layer, temperature: temperature)
        #expect(drafted.answerIDs == plain.answerIDs)
        #expect(drafted.draftedCount > 0)
    }

    /// In this model each token depends only on the previous one, and so does each MTP draft.
    @Test func `foretells the tokens that follow`() throws {
        let shape = try SmallShape.sinks.make()
        let mtpShape = try shape.mtpShape()
        let pieces = (0...shape.layerCount).map { index in
            let piece = RandomModel.piece(index, shape: shape, seed: 3)
            return index == 0 ? piece : piece.silenced(PieceLayout.piece(index, of: shape))
        }
        let layout = PieceLayout.mtp(mtpShape)
        var own = RandomModel.piece(2, shape: mtpShape, seed: 4).silenced(layout)
        let (width, ones) = (shape.hiddenSize, Array(repeating: Float(1), count: shape.hiddenSize))
        own.replace(.mtpEmbeddingNorm, of: layout, by: ones.littleEndian)
        let ends = try #require(PieceLayout.ends(shape).section(.finalNorm))
        own.replace(
            .mtpFinalNorm, of: layout,
            by: Array(pieces[0][ends.offset..<ends.offset + ends.byteCount]))
        // Pass the embedding through unchanged and ignore the previous hidden state.
        var rows: [UInt8] = []
        for first in stride(from: 0, to: width, by: PieceLayout.panelRowCount) {
            let count = min(PieceLayout.panelRowCount, width - first)
            let numbers = (first..<first + count).flatMap { row in
                (0..<2 * width).flatMap { $0 == row ? [0x00, 0x3C] : [0, 0] as [UInt8] }
            }
            rows += PanelMatrix.pack(
                bytes: numbers, outputCount: count, inputCount: 2 * width, format: .float16)
        }
        own.replace(.mtpInput, of: layout, by: rows)
        let model = try LocalModel(shape: shape, pieces: pieces.map { WeightBytes(copying: $0) })
        let generation = try answer(
            model, try MTPLayer(WeightBytes(copying: own), ends: model.ends), temperature: 0,
            draftCountMaximum: 1)
        #expect(generation.draftedCount > 10)
        #expect(generation.heldDraftCount == generation.draftedCount)
    }

    private func answer(
        _ model: LocalModel, _ layer: MTPLayer?, temperature: Float, draftCountMaximum: Int = 8
    ) throws -> Generation {
        let sampling = try SamplingSettings(temperature: temperature, seed: 4)
        var settings = GenerationSettings(sampling: sampling, maximumTokenCount: 60)
        settings.draftCountMaximum = draftCountMaximum
        var generation = try Generation(
            promptIDs: [5, 17, 3, 88, 61], settings: settings,
            vocabularySize: model.shape.vocabularySize, contextLength: model.shape.contextLength)
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: generation.positionCountMaximum,
            rowCountMaximum: 64)
        let drafter = layer.map {
            MTPDrafter(
                $0, sampling: sampling, promptCount: generation.promptCount,
                kernels: fastestKernels, pool: SerialFor())
        }
        run.run(&generation, drafting: drafter.map { Drafting($0) { .origin } })
        return generation
    }
}

extension [Float] {
    fileprivate var littleEndian: [UInt8] {
        flatMap { number in (0..<4).map { UInt8(truncatingIfNeeded: number.bitPattern >> (8 * $0)) }
        }
    }
}

extension [UInt8] {
    /// Returns the piece with its output projections zeroed, so that the layer adds nothing to the
    /// residual stream.
    fileprivate func silenced(_ layout: PieceLayout) -> [UInt8] {
        var piece = self
        let roles: Set<PieceLayout.Role> = [
            .output, .outputBias, .down, .downBias, .sharedDown,
        ]
        for section in layout.sections where roles.contains(section.role) {
            let range = section.offset..<section.offset + section.byteCount
            piece.replaceSubrange(range, with: repeatElement(0, count: section.byteCount))
        }
        return piece
    }

    fileprivate mutating func replace(
        _ role: PieceLayout.Role, of layout: PieceLayout, by bytes: [UInt8]
    ) {
        guard let section = layout.section(role), section.byteCount == bytes.count else {
            preconditionFailure("the section has another size")
        }
        replaceSubrange(section.offset..<section.offset + section.byteCount, with: bytes)
    }
}
