import Primitives

extension ModelShape {
    /// The ways in which a model's layers treat image tokens differently from text. With the
    /// defaults, an image only replaces token embeddings.
    public struct ImageParts: Hashable, Sendable {
        /// The layers in which an image's tokens also attend to the later tokens of that image.
        public enum Attention: UInt8, Sendable { case causal, windowedLayers, allLayers }

        /// The sections of multi-axis RoPE (Qwen3-VL), or nil if a token has only one position.
        public var axes: Axes?
        /// The number of leading layers that add features of the vision encoder to their output
        /// (DeepStack, Meng et al. 2024).
        public var featureLayerCount = 0
        public var attention = Attention.causal

        public init() {}
    }

    /// The sections of multi-axis RoPE, in which the dimension pairs take turns to follow a token's
    /// time, height and width coordinates. Pairs beyond a section follow the time.
    public struct Axes: Hashable, Sendable {
        public var heightPairCount: Int
        public var widthPairCount: Int
        /// The size of the first section, if the sections follow each other instead (GLM-OCR).
        public var timePairCount: Int?

        /// The number of coordinates that a token has in multi-axis RoPE.
        static let count = 3

        public init(heightPairCount: Int, widthPairCount: Int) {
            self.heightPairCount = heightPairCount
            self.widthPairCount = widthPairCount
        }

        /// Returns the coordinate that a RoPE dimension pair follows: 0 for time, 1 for height and
        /// 2 for width.
        func axis(ofPair pair: Int) -> Int {
            if let first = timePairCount {
                let place = pair - first - heightPairCount
                return pair < first || place >= widthPairCount ? 0 : place < 0 ? 1 : 2
            }
            let (turn, axis) = pair.quotientAndRemainder(dividingBy: Self.count)
            return turn < (axis == 1 ? heightPairCount : widthPairCount) ? axis : 0
        }
    }

    public var images: ImageParts { parts.images }

    /// The number of values that a vision encoder must produce for each image token: an embedding,
    /// and the DeepStack features of any layers that add them.
    public var imageEmbeddingWidth: Int { hiddenSize * (1 + images.featureLayerCount) }

    /// The most tokens that one image may have, or nil if only the context length limits them.
    /// Tokens that attend to each other must fit in one pipeline step, of up to two messages.
    public var imageTokenLimit: Int? {
        guard images.attention != .causal else { return nil }
        let byteCount = 4 * (rowSize + imageValueCount)
        let fittingCount = (Limits.messageByteCount - Limits.stepHeaderByteCount) / byteCount
        return 2 * (min(Limits.rowsPerStep, fittingCount) - 1)
    }

    /// Whether the tokens of an image attend to each other in both directions in a layer.
    func attendsWithinImages(layer: Int) -> Bool {
        images.attention == .allLayers
            || images.attention == .windowedLayers && attention.hasWindow(layer: layer)
    }

    func validateImages() throws(ModelError) {
        guard images != ImageParts() else { return }
        try require(generatesText && attention.latent == nil, "image options")
        if let axes = images.axes {
            for count in [axes.heightPairCount, axes.widthPairCount, axes.timePairCount ?? 0] {
                try require(count, in: 0...Limits.headSize, "RoPE section")
            }
        }
        try require(images.featureLayerCount, in: 0...layerCount, "DeepStack layer count")
        try require(images.attention == .causal || recurrence == nil, "attention within images")
        try require(
            rowSize + imageValueCount, in: 1...Limits.hiddenSize, "activation size per image token")
    }
}

/// The layout of the image values, which follow each token's activations between stages in a
/// request with images (see model-format.md on the forward pass). Zeros describe plain text.
extension ModelShape {
    /// The number of values that each token of a request with images carries in addition to its
    /// activations.
    public var imageValueCount: Int { imageFeatureOffset(ofLayer: images.featureLayerCount) }

    /// The index, among a token's image values, of the flag which says that the next token belongs
    /// to the same image. The lags of multi-axis RoPE come before it.
    var imageJoinOffset: Int { images.axes == nil ? 0 : Axes.count }

    /// The index, among a token's image values, of the DeepStack features that a layer adds.
    func imageFeatureOffset(ofLayer layer: Int) -> Int {
        imageJoinOffset + (images.attention == .causal ? 0 : 1) + layer * hiddenSize
    }
}

extension ByteWriter {
    /// Writes the version 3 part of a model's encoded hyperparameters, which is about images.
    mutating func write(_ images: ModelShape.ImageParts) {
        write(images.attention.rawValue)
        writeVarint(images.featureLayerCount)
        write(UInt8(images.axes.map { $0.timePairCount == nil ? 1 : 2 } ?? 0))
        guard let axes = images.axes else { return }
        writeVarint(axes.heightPairCount)
        writeVarint(axes.widthPairCount)
        if let count = axes.timePairCount { writeVarint(count) }
    }
}

extension ModelShape.ImageParts {
    /// Parses the version 3 part of a model's encoded hyperparameters.
    init(from reader: inout ByteReader) throws(WireError) {
        guard let attention = Attention(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.attention = attention
        featureLayerCount = try reader.readCount(limit: Limits.layerCount)
        let form = try reader.readUInt8()
        guard form != 0 else { return }
        axes = ModelShape.Axes(
            heightPairCount: try reader.readCount(limit: Limits.headSize),
            widthPairCount: try reader.readCount(limit: Limits.headSize))
        if form == 2 { axes?.timePairCount = try reader.readCount(limit: Limits.headSize) }
    }
}
