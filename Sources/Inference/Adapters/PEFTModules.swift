import Transformers

/// Where transformers has the projections of a model, which PEFT finds by their names. It ignores
/// an adapter's tensors that have other names.
struct PEFTModules {
    /// The module that holds the text model's layers.
    let root: String
    /// Whether one module computes both the gate and the up values (Granite 4.0).
    let fusesGate: Bool

    static let fusedName = "input_linear"

    /// - Parameters:
    ///   - modelType: The `model_type` of the model's Hugging Face files. If it is nil, the model
    ///     is taken to be laid out as its family is published.
    ///   - name: The model's name or repository.
    init(_ shape: ModelShape, modelType: String?, name: String) {
        let type = modelType ?? Self.publishedType(of: shape, name: name)
        fusesGate = type == "granitemoehybrid"
        switch type {
        case "idefics3", "smolvlm": root = "model.text_model"
        case "gemma3", "gemma4", "gemma4_unified", "mistral3", "qwen2_vl", "qwen2_5_vl", "qwen3_vl":
            root = "model.language_model"
        default: root = "model"
        }
    }

    private static func publishedType(of shape: ModelShape, name: String) -> String? {
        switch shape.architecture {
        case .llama where shape.isMinistral3: "mistral3"
        case .qwen3 where shape.images.axes != nil: "qwen3_vl"
        // Gemma 3 takes images from 4 billion parameters on.
        case .gemma3 where !shape.isGemma1 && shape.hiddenSize >= 2_560: "gemma3"
        case .gemma4: "gemma4"
        case .granite where name.contains("4.0"): "granitemoehybrid"
        default: nil
        }
    }

    func name(of target: AdapterTarget) -> String {
        switch target {
        case .gate, .up: fusesGate ? Self.fusedName : target.moduleName
        case .down: fusesGate ? "output_linear" : target.moduleName
        default: target.moduleName
        }
    }

    /// The name of a layer's projection in an adapter's file.
    func path(of target: AdapterTarget, layer: Int) -> String {
        let network = fusesGate ? "shared_mlp" : "mlp"
        let block = [.gate, .up, .down].contains(target) ? network : "self_attn"
        return "base_model.model.\(root).layers.\(layer).\(block).\(name(of: target))"
    }
}
