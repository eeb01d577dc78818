import Checkpoints
import Images
import Tensors
import TestModels
import Testing
import Tokenizers
import Transformers
import Vision

@Suite(.reference) struct `a model with its vision encoder` {
    @Test(arguments: VisionModel.all)
    func `turns pixels and text into the tokens and logits of transformers`(files: VisionModel)
        throws
    {
        var checkpoint = try files.checkpoint()
        checkpoint.includesVision = true
        let tokenizer = try Tokenizer(TokenizerModel(checkpoint))
        let model = try LocalModel(PieceBuilder(checkpoint, tokenizerBytes: []))
        let (encoder, reference) = (try files.encoder(), try files.reference())
        let expected = reference.cases[1]
        let images = try expected.pictures.map {
            encoder.features(of: try picture($0), tokenLimit: expected.tokenLimit)
        }
        let parts = expected.rendered.split(separator: encoder.marker).map(String.init)
        let text = zip(parts, images.map(\.plan.text) + [""]).map { $0 + $1 }.joined()
        let ids = tokenizer.encode(text, addSpecial: false, parseSpecial: true)
        try #require(ids == expected.ids)

        var positions = ids.indices.filter { ids[$0] == reference.imageTokenId }
        let placed = images.map { plan, tiles in
            defer { positions.removeFirst(plan.tokenCount) }
            return PromptImage(
                positions: Array(positions.prefix(plan.tokenCount)),
                embedding: encoder.embedding(plan, tiles: tiles))
        }
        let tokens = try ImageTokens(placed, promptCount: ids.count, shape: model.shape)
        var run = LocalRun(
            model, kernels: Kernels(level: .detected), positionCount: ids.count,
            rowCountMaximum: ids.count)
        run.append(ids[...], images: tokens, outputRowCount: 1)
        let logits = run.logits(row: 0)
        #expect(error(logits, expected.logits) < 0.002)
    }
}
