import JSON

/// One family of models as Hugging Face's folders have it: what its `config.json` may leave out,
/// and in which words, names of tensors and orders of numbers it differs from GGUF files.
///
/// Each family is a file beside this one and a line in `ModelFamilies`. What all have in common is
/// read by `HuggingFaceConfiguration` and named by `TensorNames`; neither asks which family it is.
protocol ModelFamily: Sendable {
    /// The family's values, one for each `model_type`.
    static var members: [Self] { get }

    /// The `model_type` of the part that reads text: of the whole model, unless it sees as well.
    var type: String { get }
    /// Other types whose part for text is this one: models that see, and that part in them.
    var seeingTypes: [String] { get }
    /// GGUF's name of the architecture.
    var architecture: String { get }
    /// What GGUF files leave out, by their names for the family's architectures: those that have
    /// anything of their own.
    static var traits: [String: ArchitectureTraits] { get }

    /// What a file has that doesn't say it: the standards of transformers' configuration classes
    /// (5.27). A null says something else than a field that is absent.
    var defaults: ConfigurationFields { get }
    /// The family's names for fields that others call otherwise.
    var synonyms: [(own: String, usual: String)] { get }
    /// Ways to quantise (`quant_method`) whose tensors are read.
    var quantizations: [String] { get }
    /// The field that names the activation.
    var activationField: String { get }
    /// What it must say, where GGUF has no place for another; nil where it may choose.
    var activation: String? { get }
    /// Norms subtract the mean, and have an epsilon by another name.
    var hasLayerNorm: Bool { get }
    /// Positions are turned into rotations of queries and keys.
    var isRotated: Bool { get }

    /// GGUF's names of a layer's modules (`self_attn.q_a_proj`), of whole tensors in a layer
    /// (`mlp.gate.e_score_correction_bias`) and outside of them, where `TensorNames` has others or
    /// none.
    var names: [String: String] { get }
    /// A tensor's name as most families would write it, with MTP layers behind the last one of
    /// `layerCount`; nil where no forward pass reads it.
    func plainName(_ name: String, layerCount: Int) -> String?

    /// Adds metadata that only this family has. What is added here counts: the common part of the
    /// configuration, which is read next, replaces nothing.
    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError)
    /// Gives tensors, which have GGUF's names already, the shapes and orders that GGUF has.
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError)
}

extension ModelFamily {
    static var traits: [String: ArchitectureTraits] { [:] }
    var seeingTypes: [String] { [] }
    var synonyms: [(own: String, usual: String)] { [] }
    var quantizations: [String] { ["fp8"] }
    var activationField: String { "hidden_act" }
    var activation: String? { "silu" }
    var hasLayerNorm: Bool { false }
    var isRotated: Bool { true }
    var names: [String: String] { [:] }
    func plainName(_ name: String, layerCount: Int) -> String? { name }
    func read(_ configuration: inout HuggingFaceConfiguration) throws(CheckpointError) {}
    func arrange(_ tensors: inout FolderTensors) throws(CheckpointError) {}
}

enum ModelFamilies {
    private static let all: [any ModelFamily.Type] = [
        BERT.self,
        DeepSeek2.self,
        Gemma.self,
        Gemma2.self,
        Gemma3.self,
        Gemma4.self,
        GLM4MoE.self,
        GPTOSS.self,
        Granite.self,
        LFM2.self,
        Llama.self,
        MiniMaxM2.self,
        Mistral.self,
        Mistral3.self,
        ModernBERT.self,
        MuseGlimmer.self,
        NomicBERT.self,
        OLMo2.self,
        Phi2.self,
        Phi3.self,
        Qwen2.self,
        Qwen35.self,
        Qwen3Next.self,
        SmolLM3.self,
    ]

    private static let byType: [String: any ModelFamily] = {
        var byType: [String: any ModelFamily] = [:]
        for family in all.flatMap({ $0.members as [any ModelFamily] }) {
            for type in [family.type] + family.seeingTypes { byType[type] = family }
        }
        return byType
    }()

    /// What files leave out, by GGUF's names of architectures.
    static let traits: [String: ArchitectureTraits] = all.reduce(into: [:]) { traits, family in
        traits.merge(family.traits) { first, _ in first }
    }

    /// The family that reads text in models of this `model_type`, or nil.
    static func family(of type: String) -> (any ModelFamily)? { byType[type] }
}

/// A family that nobody has described: enough for its tokenizer, and to say what the model is.
struct UnknownFamily: ModelFamily {
    static let members: [UnknownFamily] = []
    let type: String
    var architecture: String { type }
    let defaults: ConfigurationFields = [:]
    let quantizations: [String] = []
    let activation: String? = nil
}
