public import Images
public import Primitives
public import Tensors
public import Transformers

/// A model's vision encoder, which turns images into embeddings for the text model. The same pixels
/// give the same bits on every CPU. Several threads may use it at once, each with its own pool.
public struct VisionEncoder: Sendable {
    private let family: any VisionFamily
    private let weights: VisionWeights
    /// The multiply-adds of a vision encoder's matrices for each image token.
    private let tokenWork: Int

    /// Loads a vision encoder from its piece, which may come from an untrusted peer.
    public init(_ bytes: WeightBytes) throws(VisionError) {
        let layout = try VisionLayout(of: bytes)
        family = layout.family
        weights = VisionWeights(bytes, layout: layout)
        tokenWork = layout.sections.reduce(0) { sum, section in
            let isPerPatch = section.name.hasPrefix("v.blk.") || section.name.hasPrefix("v.patch")
            let count = isPerPatch ? layout.family.shape.patchesPerToken : 1
            let isTable = section.name.hasPrefix("v.position")
            return sum + (isTable ? 0 : count * (section.rowCount ?? 0) * section.columnCount)
        }
    }

    private var shape: VisionShape { family.shape }

    /// The text that the model's chat template writes for an image.
    public var marker: String { shape.kind.family.marker }
    /// The marker with the tokens that the publisher's template puts around it.
    public var spelling: String { shape.kind.family.spelling }
    /// The text of the token that holds the place of one of an image's embeddings in a prompt.
    public var imageToken: String { shape.imageToken }
    /// The hidden size of the text model that a vision encoder was made for.
    public var hiddenSize: Int { shape.outputSize }
    /// The number of values for each image token: its embedding, then any DeepStack features.
    public var outputWidth: Int { shape.outputWidth }

    /// Chooses the tiles of an image as the model's own processor does. An image gets at most
    /// `tokenLimit` tokens, unless the model cannot encode it with so few.
    public func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        precondition(size.width > 0 && size.height > 0)
        return family.plan(for: size, tokenLimit: tokenLimit.map { max($0, 1) })
    }

    /// Resizes an image and cuts it into the tiles of a plan, in the order of their tokens.
    public func tiles(of image: Bitmap, _ plan: ImagePlan) -> [Bitmap] {
        let whole = plan.steps.reduce(image) { $0.resized(to: $1, filter: shape.filter) }
        let size = plan.tileSize
        guard whole.size != size else { return [whole] }
        let parts = stride(from: 0, to: whole.size.height, by: size.height).flatMap { top in
            stride(from: 0, to: whole.size.width, by: size.width).map { left in
                whole.cropped(left: left, top: top, size: size)
            }
        }
        return parts + [whole.resized(to: size, filter: shape.filter)]
    }

    /// The number of image tokens in a tile, or nil if the encoder cannot encode one of that size.
    public func tokenCount(ofTile size: ImageSize) -> Int? {
        grid(size).map { $0.count / shape.patchesPerToken }
    }

    /// The number of multiply-adds that encoding a tile takes, or 0 if its size is invalid.
    public func work(ofTile size: ImageSize) -> Int {
        let count = grid(size)?.count ?? 0
        return count / shape.patchesPerToken * tokenWork
            + 2 * count * count * shape.attentionSize * shape.layerCount
    }

    private func grid(_ size: ImageSize) -> PatchGrid? {
        family.accepts(tile: size) ? PatchGrid(size, of: shape) : nil
    }

    /// Encodes a tile as `outputWidth` finite values for each of its tokens. Returns nil if the
    /// pool's work is abandoned. Traps if `tokenCount(ofTile:)` is nil for the tile's size.
    ///
    /// - Parameter progress: called on the calling thread with the share done, up to 1.
    public func encode(
        _ tile: Bitmap, kernels: Kernels, pool: any ParallelFor = SerialFor(),
        progress: (Double) -> Void = { _ in }
    ) -> [Float]? {
        guard let grid = grid(tile.size) else { preconditionFailure("the tile's size is invalid") }
        return VisionPass(family, weights, grid: grid, kernels: kernels, pool: pool)
            .run(tile, progress: progress)
    }

    /// Joins the encoded tiles of an image. Traps unless they have the sizes that the plan implies.
    public func embedding(_ plan: ImagePlan, tiles: [[Float]]) -> ImageEmbedding {
        let count = plan.tokenCount / plan.tileCount * outputWidth
        precondition(tiles.count == plan.tileCount && tiles.allSatisfy { $0.count == count })
        return ImageEmbedding(
            columnCount: plan.tileSize.width / shape.tokenSide, width: outputWidth,
            values: Array(tiles.joined()))
    }
}
