import JSON

/// An adapter from one family of Hugging Face models to GGUF's conventions. It supplies the
/// defaults for `config.json` and describes how field names, tensor names and element orders differ
/// from GGUF.
///
/// Each family has a file in this directory and an entry in `ModelFamilies`. The common logic is in
/// `HuggingFaceConfiguration` and `TensorNames`, neither of which tests for a specific family.
protocol ModelFamily: Sendable {
    /// The variants of a model family, one for each Hugging Face `model_type`.
    static var members: [Self] { get }

    /// The Hugging Face `model_type` of the text model, which is the whole model unless it is
    /// multimodal.
    var type: String { get }
    /// Other Hugging Face `model_type` values that load as this text model: multimodal models and
    /// their text components.
    var seeingTypes: [String] { get }
    /// The model family's architecture name in GGUF files.
    var architecture: String { get }
    /// The model properties that GGUF files leave implicit, for each of the family's architecture
    /// names. Architectures that need only the defaults are omitted.
    static var traits: [String: ArchitectureTraits] { get }

    /// The values of fields that a model's `config.json` omits, taken from the configuration
    /// classes of transformers 5.27. An explicit null is not the same as an absent field.
    var defaults: ConfigurationFields { get }
    /// A model family's nonstandard `config.json` field names, each with its standard equivalent.
    var synonyms: [(own: String, usual: String)] { get }
    /// The fields of which only one value is implemented, each with that value.
    var fixedFields: ConfigurationFields { get }
    /// The fields that `per_layer_config` may set for single layers.
    var layerFields: [String] { get }
    /// The quantization methods (`quant_method` in `config.json`) supported for a model family.
    var quantizations: [String] { get }
    /// The `config.json` field that names the feed-forward activation function.
    var activationField: String { get }
    /// The only activation function supported for a model family, if GGUF cannot express another,
    /// or nil if `config.json` may choose.
    var activation: String? { get }
    /// Whether a model family uses LayerNorm rather than RMSNorm, in which case a different
    /// `config.json` field holds the epsilon.
    var hasLayerNorm: Bool { get }
    /// Whether the model uses RoPE.
    var isRotated: Bool { get }
    /// Whether the chat template of a multimodal model's processor overrides the tokenizer's, which
    /// may be the text model's original and know nothing of images.
    var prefersProcessorTemplate: Bool { get }

    /// A model family's additions and overrides to the mapping from Hugging Face tensor names to
    /// GGUF names. A key is a layer's module (`self_attn.q_a_proj`), a whole tensor in a layer
    /// (`mlp.gate.e_score_correction_bias`) or a tensor outside the layers.
    var names: [String: String] { get }
    /// Normalizes a tensor's name to the common Hugging Face form, numbering MTP layers from
    /// `layerCount`. Returns nil if the forward pass does not use the tensor.
    func plainName(_ name: String, layerCount: Int) -> String?

    /// Translates a model family's own `config.json` fields to GGUF metadata. These values take
    /// precedence, because the common fields are read afterward and never overwrite a key.
    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError)
    /// Attaches scales that only this family stores in this way, before tensors are renamed.
    func joinScales(_ tensors: inout FolderTensors) throws(CheckpointError)
    /// Converts tensors, which already have GGUF names, to GGUF's shapes and element orders.
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError)
}

extension ModelFamily {
    static var traits: [String: ArchitectureTraits] { [:] }
    var seeingTypes: [String] { [] }
    var synonyms: [(own: String, usual: String)] { [] }
    var fixedFields: ConfigurationFields { [:] }
    var layerFields: [String] { [] }
    var quantizations: [String] { ["fp8"] }
    var activationField: String { "hidden_act" }
    var activation: String? { "silu" }
    var hasLayerNorm: Bool { false }
    var isRotated: Bool { true }
    var prefersProcessorTemplate: Bool { false }
    var names: [String: String] { [:] }
    func plainName(_ name: String, layerCount: Int) -> String? { name }
    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {}
    func joinScales(_ tensors: inout FolderTensors) throws(CheckpointError) {}
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {}
}

/// The registry of supported model families.
enum ModelFamilies {
    private static let all: [any ModelFamily.Type] = [
        BERT.self,
        DeepSeek2.self,
        DeepSeek4.self,
        DeepSeek41.self,
        Gemma.self,
        Gemma2.self,
        Gemma3.self,
        Gemma4.self,
        GLM4.self,
        GLM4MoE.self,
        GLM5Next.self,
        GPTOSS.self,
        Granite.self,
        Inkling2.self,
        LFM2.self,
        LFM3.self,
        Llama.self,
        MiniMaxM2.self,
        MiniMaxM3.self,
        Mistral.self,
        Mistral3.self,
        ModernBERT.self,
        MPNet.self,
        MuseGlimmer.self,
        NemotronH.self,
        NomicBERT.self,
        OLMo2.self,
        Phi2.self,
        Phi3.self,
        Qwen2.self,
        Qwen35.self,
        Qwen3Next.self,
        Qwen4.self,
        SmolLM3.self,
    ]

    private static let byType: [String: any ModelFamily] = {
        var byType: [String: any ModelFamily] = [:]
        for family in all.flatMap({ $0.members as [any ModelFamily] }) {
            for type in [family.type] + family.seeingTypes { byType[type] = family }
        }
        return byType
    }()

    /// The model properties that GGUF files leave implicit, for all families, by architecture name.
    static let traits: [String: ArchitectureTraits] = all.reduce(into: [:]) { traits, family in
        traits.merge(family.traits) { first, _ in first }
    }

    /// Returns the model family for a Hugging Face `model_type`, or nil if it is unsupported. A
    /// multimodal type yields the family of its text model.
    static func family(of type: String) -> (any ModelFamily)? { byType[type] }

    /// Returns the first model family that has a GGUF architecture name, or nil if none has.
    static func family(architecture: String) -> (any ModelFamily)? {
        all.flatMap { $0.members as [any ModelFamily] }.first { $0.architecture == architecture }
    }
}

/// The fallback for an unsupported `model_type`, which is enough to read the tokenizer and describe
/// the model.
struct UnknownFamily: ModelFamily {
    static let members: [UnknownFamily] = []
    let type: String
    var architecture: String { type }
    let defaults: ConfigurationFields = [:]
    let quantizations: [String] = []
    let activation: String? = nil
}
