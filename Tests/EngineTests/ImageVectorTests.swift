import Identity
import Pipelines
import Primitives
import TestVectors
import Testing
import Transformers
import Wire

/// `Tests/Vectors/image-tokens.py` wrote these bytes from the text of Protocol.md.
@Suite struct ImageVectorTests {
    private let vectors: ByteVectors

    init() throws { vectors = try ByteVectors("image-tokens.json") }

    @Test func `shapes of version 3 and manifests of version 4 are read`() throws {
        let axes = try ModelShape(decoding: vectors["shapeWithAxes"])
        #expect(axes.images.axes == .init(heightPairCount: 1, widthPairCount: 1))
        #expect(axes.rowSize == 64 && axes.imageValueCount == 3 + 2 * 64)
        let joined = try ModelShape(decoding: vectors["shapeWithAttention"])
        #expect(joined.images.attention == .allLayers && joined.imageTokenLimit == 510)
        let (shape, manifest) = (
            try vectors["invalidShapeWithoutImageFields"],
            try vectors["invalidManifestWithoutEncoder"]
        )
        #expect(throws: ModelError.self) { try ModelShape(decoding: shape) }
        #expect(throws: WireError.self) { try ModelManifest(decoding: manifest) }
        let indices = try ["manifest", "manifestWithMTPLayer"].map {
            let manifest = try ModelManifest(decoding: vectors[$0])
            return [manifest.mtpIndex, manifest.visionIndex]
        }
        #expect(indices == [[nil, 4], [4, 5]])
    }

    /// Returns the activations that a stage computes after an offer and some messages.
    private func computed(offer: [UInt8], _ names: [String]) throws -> [[UInt8]] {
        let keys = NodeKeys(
            signingSeed: Bytes32([UInt8](repeating: 2, count: 32)),
            agreementSecret: Bytes32([UInt8](repeating: 102, count: 32)), puzzleNonce: 0)
        var core = PipelineCore(
            keys: keys, record: NodeRecord(keys: keys, sequence: 1, addresses: []),
            puzzleBitCount: 0, firstNumber: 1)
        let holding = Holding(
            model: Digest.of(Array("model".utf8), for: .manifest), layers: LayerRange(0, 6),
            layerCount: 6, hasEnds: false)
        core.server.setHoldings([holding], acceptsStages: true)
        let entry = NodeID(Bytes32(Array(try vectors["firstHalf"][4..<36])))
        var outgoing = MessageQueue()
        var rows: [[UInt8]] = []
        for message in try [offer] + names.map({ try vectors[$0] }) {
            core.receive(message, from: entry, at: .origin, into: &outgoing)
            while let event = core.nextEvent() {
                if case .stage(.compute(_, let step)) = event { rows.append(step.rows) }
                guard case .stage(.openCache(let offer)) = event else { continue }
                let opened = StageResult.cacheOpened(
                    offer.request, refusal: nil, hasCachedRows: false)
                core.finish(opened, at: .origin, into: &outgoing)
            }
        }
        return rows
    }

    @Test func `halves of a step are joined in any order, but only with image values`() throws {
        let (offer, rows) = (try vectors["openStage"], try vectors["rowsOfHalves"])
        #expect(try computed(offer: offer, ["firstHalf", "secondHalf"]) == [rows])
        #expect(try computed(offer: offer, ["secondHalf", "secondHalf", "firstHalf"]) == [rows])
        #expect(try computed(offer: offer, ["firstHalf", "firstHalf"]).isEmpty)
        let plain = try ByteVectors("pipelines.json")["openStage"]
        #expect(try computed(offer: plain, ["firstHalf", "secondHalf"]).isEmpty)
    }
}
