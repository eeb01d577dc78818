import Primitives
import Tensors
import TestVectors
import Testing
import Transformers
import Wire

/// `Tests/Vectors/sparse-models.py` wrote these bytes from the text of the specifications.
@Suite struct SparseVectorTests {
    private let vectors: ByteVectors

    init() throws { vectors = try ByteVectors("sparse-models.json") }

    @Test func `shapes of version 4 are read`() throws {
        var indexer = ModelShape.Attention.Indexer(headCount: 2, headSize: 8, budget: 16)
        indexer.groupSize = 4
        let streams = try ModelShape(decoding: vectors["shapeWithStreams"])
        #expect(streams.hyperConnections == .init(streamCount: 4, rank: 320))
        #expect(streams.attention.indexer == indexer && streams.rowSize == 4 * 64 + 2 * 6)
        #expect(
            streams.ngrams
                == .init(
                    layer: 1, multipliers: [3, 5, 1 << 63 + 1], rowCounts: [300, 307], headSize: 6,
                    convolutionRowCount: 10, boundaryID: 99))
        (indexer.groupSize, indexer.style) = (1, .neighbouringPairs)
        indexer.reusingLayers = [false, true, true]
        let reusing = try ModelShape(decoding: vectors["shapeWithReusingLayers"])
        #expect(reusing.attention.indexer == indexer && reusing.rowSize == 64 + 16)
        for name in [
            "WithoutParts", "WithUnknownPart", "WithReusingFirstLayer", "WithPartialBlock",
        ] {
            let bytes = try vectors["invalidShape" + name]
            #expect(throws: ModelError.self) { try ModelShape(decoding: bytes) }
        }
    }

    @Test func `shapes with Mamba-2, Kimi Delta and compressed attention are read`() throws {
        let mamba = try ModelShape(decoding: vectors["shapeWithMamba"])
        let space = Kernels.StateSpace(headCount: 4, headSize: 16, stateSize: 24, groupCount: 2)
        #expect(mamba.recurrence?.mamba == space && mamba.rotatedSize == 0)
        #expect(mamba.feedForward.absentLayers == [false, true, false])
        #expect(mamba.feedForward.activation == .squaredRelu)
        #expect(mamba.feedForward.experts.latentSize == 32)
        let kimi = try ModelShape(decoding: vectors["shapeWithKimiDelta"])
        #expect(kimi.recurrence?.deltaNet?.decayBound == -5)
        let shape = try ModelShape(decoding: vectors["shapeWithCompressedAttention"])
        #expect(
            shape.attention.compressed
                == .init(
                    queryRank: 24, window: 128, outputGroupCount: 2, outputRank: 16,
                    groupSizes: [0, 4, 128]))
        #expect(
            shape.hyperConnections?.balancing
                == .init(roundCount: 20, epsilon: 0.25, weighsHead: true))
        #expect(shape.feedForward.limit == 10 && shape.feedForward.experts.usesRootSoftplus)
        #expect(shape.rowSize == 4 * 64 + 2 && shape.tokenLayerCount == 1)
    }

    @Test func `a manifest of version 7 has separate indexer keys`() throws {
        let manifest = try ModelManifest(decoding: vectors["manifestWithSeparateIndexerKeys"])
        let indexer = try #require(try ModelShape(decoding: manifest.shape).attention.indexer)
        #expect(manifest.version == 7 && manifest.visionIndex == nil)
        #expect(indexer.keys == .separate && indexer.fullLayers == [true, false, false])
    }

    @Test func `manifests of versions 8 and 9 have a Hadamard transform`() throws {
        var folding = ModelShape.Folding(blockSize: 32, signs: [Array(0..<8), Array(0..<12)])
        (folding.coversHead, folding.coversEmbedding) = (true, true)
        let manifest = try ModelManifest(decoding: vectors["manifestWithTransform"])
        #expect(try ModelShape(decoding: manifest.shape).folding == folding)
        let seeing = try ModelManifest(decoding: vectors["manifestWithTransformAndEncoder"])
        #expect(manifest.visionIndex == nil && seeing.visionIndex == 4)
    }

    @Test func `manifests of versions 5 and 6 are read`() throws {
        let indices = try ["manifest", "manifestWithMTPLayer", "manifestWithEncoder"].map {
            let manifest = try ModelManifest(decoding: vectors[$0])
            return [manifest.mtpIndex, manifest.visionIndex]
        }
        #expect(indices == [[nil, nil], [4, nil], [nil, 4]])
        let bytes = try vectors["invalidManifestWithoutEncoder"]
        #expect(throws: WireError.self) { try ModelManifest(decoding: bytes) }
    }
}
