import Checkpoints
import Images

/// Everything in which one family of vision encoders differs from the shared vision transformer
/// (ViT, Dosovitskiy et al. 2020): how it is imported, how it sizes images, how it encodes the
/// positions of patches, and how it projects patches to image tokens.
protocol VisionFamily: Sendable {
    /// The name of a family of vision encoders, for error messages.
    static var name: String { get }
    /// The values of `model_type` in the `config.json` of models with this kind of vision encoder.
    static var modelTypes: [String] { get }
    /// The name that llama.cpp's mmproj files give to this kind of vision encoder.
    static var projectorType: String { get }
    /// The GGUF architectures of the text models that go with this kind of vision encoder.
    static var architectures: [String] { get }
    /// The text that a model's chat template writes for an image.
    static var marker: String { get }
    /// The marker with the tokens that the publisher's template puts around it.
    static var spelling: String { get }
    static var traits: LayerTraits { get }
    /// The Hugging Face names of a vision encoder's tensors.
    static var names: VisionNames { get }

    /// Reads a vision encoder's dimensions and settings from its model's files.
    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape

    var shape: VisionShape { get }
    init(shape: VisionShape)

    /// Whether a vision encoder's dimensions, each of which is in range, suit its family.
    var isValid: Bool { get }
    /// The number of rows in a vision encoder's table of learned position embeddings.
    var positionRowCount: Int { get }
    /// The weights of the projector, which turns the last layer's patches into image tokens.
    var projectorSections: [VisionSection] { get }
    /// The inner size of a gated MLP in the projector, or 0 if it has none.
    var gatedProjectorSize: Int { get }

    /// Locates a vision encoder's weight in its model's files, given the usual place for it.
    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource

    /// Chooses an image's size and tiles for a positive token limit, or nil for the default limit.
    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan
    /// Whether a vision encoder can divide a tile into patches and has positions for all of them.
    func accepts(tile size: ImageSize) -> Bool

    /// The rows of the position embedding table that are added to a patch, and their factors.
    func positionTerms(of patch: Patch, in grid: PatchGrid) -> [(row: Int, factor: Float)]
    /// The RoPE frequencies for a patch's row and for its column, or nil if there is no RoPE.
    var frequencies: (row: [Double], column: [Double])? { get }

    /// Projects a batch of the last vision layer's patches, and returns the image tokens.
    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations
    /// Projects a batch of an earlier vision layer's patches for the text model's layer `index`.
    func projectDeepStack(_ index: Int, of batch: PatchBatch, in pass: VisionPass) -> Activations?
}

extension VisionFamily {
    static var spelling: String { marker }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        usual
    }

    func accepts(tile size: ImageSize) -> Bool { hasWholeTokens(size) }

    /// Whether both sides of a tile are multiples of the side of an image token.
    func hasWholeTokens(_ size: ImageSize) -> Bool {
        size.width % shape.tokenSide == 0 && size.height % shape.tokenSide == 0
    }

    var gatedProjectorSize: Int { 0 }
    var frequencies: (row: [Double], column: [Double])? { nil }

    func projectDeepStack(_ index: Int, of batch: PatchBatch, in pass: VisionPass) -> Activations? {
        nil
    }
}

/// The structure of a vision transformer's layers.
struct LayerTraits {
    /// Whether a vision transformer's linear layers have biases. Its norms are then LayerNorm,
    /// unless it `keepsRMSNorm`.
    var hasBiases = false
    var keepsRMSNorm = false
    /// Whether a vision transformer's MLP multiplies its activation by a second projection.
    var isGated = false
    /// Whether patch embeddings are normalized before a vision transformer's first layer.
    var normsEmbeddings = false
    /// Whether a vision transformer normalizes each query and key head.
    var normsHeads = false
    /// Whether a vision transformer also normalizes each value head and the outputs of attention
    /// and the MLP. Its attention scores are then not scaled.
    var hasExtraNorms = false
}
