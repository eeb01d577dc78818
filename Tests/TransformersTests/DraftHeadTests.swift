import Checkpoints
import Primitives
import Tensors
import TestModels
import Testing
import Transformers

@Suite(.referenceDrafters) struct `a draft head` {
    @Test(arguments: ["gemma4", "gemma4-e"], ["head", "head.gguf"])
    func `drafts what transformers drafts`(name: String, file: String) throws {
        let vectors = try ReferenceModels.decode(
            DraftVectors.self, "drafters/\(name)/reference.json")
        let model = try LocalModel(try builder(name))
        vectors.check(try drafter("\(name)/\(file)", for: model), for: model)
    }

    @Test func `suits only its own model, and only a stage with the last layers`() throws {
        let (own, other) = (try builder("gemma4").shape, try builder("gemma4-e").shape)
        let head = try ModelShape(decoding: try builder("gemma4/head").shape.encoded)
        #expect(head.isDraftHead(of: own) && !head.isDraftHead(of: other))
        #expect(!head.isDraftHead(of: head) && !own.isDraftHead(of: own))
        #expect(!head.generatesText && !head.mayDraft(for: own))
        let stages = [LayerRange(0, 6), LayerRange(4, 6), LayerRange(5, 6), LayerRange(0, 5)]
        #expect(stages.map { head.findsKeys(in: $0, of: own) } == [true, true, false, false])
    }

    @Test func `has a shape that ends in further part 19 and the target's hidden size`() throws {
        let (head, target) = (try builder("gemma4/head").shape, try builder("gemma4").shape)
        try #require(target.hiddenSize == 544)
        #expect(head.encoded[0] == 4)
        #expect(head.encoded.suffix(6) == [0, 0, 1 << 3, 0, 0xA0, 0x04])
        #expect(try ModelShape(decoding: head.encoded) == head)
    }

    @Test func `cannot be loaded as a model or as a stage`() throws {
        let head = try builder("gemma4/head")
        let layer = WeightBytes(copying: try head.build(1))
        #expect(throws: ModelError.self) { try LocalModel(head) }
        #expect(throws: ModelError.self) { try LayerWeights(layer, layer: 0, shape: head.shape) }
    }

    @Test func `proposes nothing without the KV cache`() throws {
        let model = try LocalModel(try builder("gemma4-e"))
        let drafter = try drafter("gemma4-e/head", for: model)
        var run = LocalRun(model, kernels: fastestKernels, positionCount: 8, rowCountMaximum: 2)
        run.append([5, 6])
        drafter.read(run.hiddenRows(2), start: 0)
        #expect(drafter.draft(after: [5, 6, 7], count: 1).isEmpty)
        drafter.readCache(with: run.cacheAccess)
        #expect(drafter.draft(after: [5, 6, 7], count: 1).count == 1)
        run.truncate(to: 1)
        #expect(drafter.draft(after: [5, 6, 8], count: 1).isEmpty)
    }

    private func builder(_ path: String) throws -> PieceBuilder {
        try PieceBuilder(try ReferenceModels.checkpoint("drafters/" + path), tokenizerBytes: [])
    }

    private func drafter(_ path: String, for model: LocalModel) throws -> some Drafter {
        let head = try builder(path)
        let pieces = try (0..<head.pieceCount).map { WeightBytes(copying: try head.build($0)) }
        return HeadDrafter(
            try DraftHead(shape: head.shape, pieces: pieces), name: "head", for: model.ends,
            sampling: .greedy, promptCount: 1, kernels: fastestKernels, pool: SerialFor())
    }
}
