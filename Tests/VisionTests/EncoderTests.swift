import Identity
import Images
import Primitives
import Tensors
import TestModels
import Testing
import Transformers
import Vision

/// Compares tiny vision encoders with transformers (Scripts/reference/reference_vision.py).
@Suite(.reference) struct `a vision encoder` {
    /// One model for each distinct kind of encoder, and the hash of its output for a picture.
    private static let hashes: [(String, UInt32)] = [
        ("smolvlm", 0x958E_065A), ("qwen3vl", 0x899B_54D6), ("mistral3", 0x966C_52FB),
        ("gemma3", 0xAD10_EF6E), ("gemma4", 0x37D3_B78C),
        ("gemma4-e", 0xF7DA_AFC1),
    ]
    private static let kinds = hashes.map(\.0)

    @Test(arguments: kinds + ["smolvlm2"])
    func `sizes images and writes their text as the model's processor does`(name: String) throws {
        let encoder = try VisionModel(name).encoder()
        for expected in try VisionModel(name).reference().plans {
            let size = ImageSize(width: expected.width, height: expected.height)
            let plan = encoder.plan(for: size, tokenLimit: expected.tokenLimit)
            #expect([plan.tileSize.width, plan.tileSize.height] == expected.tileSize, "\(size)")
            #expect(plan.tokenCount == expected.tokenCount && plan.text == expected.text, "\(size)")
        }
    }

    @Test(arguments: kinds + ["smolvlm2", "qwen35"])
    func `computes the features of transformers`(name: String) throws {
        let encoder = try VisionModel(name).encoder()
        for expected in try VisionModel(name).reference().cases {
            let values = try expected.pictures.flatMap { name in
                let (plan, tiles) = encoder.features(
                    of: try picture(name), tokenLimit: expected.tokenLimit)
                return encoder.embedding(plan, tiles: tiles).values
            }
            #expect(error(values, expected.features) < 0.002)
        }
    }

    @Test(arguments: hashes)
    func `gives the same bits at every kernel level and thread count`(name: String, hash: UInt32)
        throws
    {
        let (encoder, image) = (try VisionModel(name).encoder(), try picture("wide"))
        for (index, level) in KernelLevel.allCases.filter(\.isSupported).enumerated() {
            let tiles = encoder.features(
                of: image, tokenLimit: 20, level: level,
                pool: ReversedFor(threadCount: 1 + 4 * index)
            ).tiles
            var buffer = FloatBuffer(count: tiles.joined().count)
            buffer.write(Array(tiles.joined()))
            let digest = SHA256.hash(buffer.littleEndianBytes(numberCount: buffer.count))
            #expect(digest.prefix(4).reduce(0) { $0 << 8 | UInt32($1) } == hash, "\(level)")
        }
    }

    @Test(arguments: kinds) func `plans tiles that it accepts for any size and limit`(name: String)
        throws
    {
        let encoder = try VisionModel(name).encoder()
        let least = encoder.plan(for: ImageSize(width: 1, height: 1), tokenLimit: 1).tokenCount
        let sides = [1, 7, 350, 8_000, 200_000]
        for size in sides.flatMap({ width in sides.map { ImageSize(width: width, height: $0) } }) {
            for limit in [nil, .min, 1, 2, 30, .max] {
                let plan = encoder.plan(for: size, tokenLimit: limit)
                #expect(plan.tokenCount <= max(least, min(limit ?? 1_280, 4_096)))
                #expect(
                    encoder.tokenCount(ofTile: plan.tileSize) == plan.tokenCount / plan.tileCount)
            }
        }
        for (width, height) in [(1, 1), (3_000, 1), (1, 3_000)] {
            let size = ImageSize(width: width, height: height)
            let image = Bitmap(size: size, pixels: Array(repeating: 9, count: 3 * size.pixelCount))
            let (plan, tiles) = encoder.features(of: image, tokenLimit: 25)
            #expect(encoder.embedding(plan, tiles: tiles).tokenCount == plan.tokenCount)
        }
        for side in [0, -24, 25, 24_000, .max, .min] {
            #expect(encoder.tokenCount(ofTile: ImageSize(width: side, height: side)) == nil)
        }
    }

    @Test func `reports progress, and stops when its work is abandoned`() throws {
        let encoder = try VisionModel("mistral3").encoder()
        let image = try picture("tall")
        let tile = encoder.tiles(of: image, encoder.plan(for: image.size, tokenLimit: nil))[0]
        let kernels = Kernels(level: .detected)
        var shares: [Double] = []
        #expect(encoder.encode(tile, kernels: kernels) { shares.append($0) } != nil)
        #expect(shares == [1.0 / 3, 2.0 / 3, 1])
        let pool = ReversedFor(threadCount: 2, isAbandoned: true)
        #expect(encoder.encode(tile, kernels: kernels, pool: pool) == nil)
    }
}

/// Runs the parts of a loop backward, divided as for several threads.
private struct ReversedFor: ParallelFor {
    let threadCount: Int
    var isAbandoned = false

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in (0..<partCount).reversed() { part(index) }
    }
}
