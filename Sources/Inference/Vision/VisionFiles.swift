import Checkpoints
import JSON
import Tensors

/// The settings and tensors of a vision encoder, in a Hugging Face directory or an mmproj file.
struct VisionFiles {
    /// The parts of a Hugging Face directory that have a vision encoder's settings.
    enum Place {
        /// The top level of a multimodal model's `config.json`.
        case model
        /// The object `vision_config` in a multimodal model's `config.json`.
        case encoder
        /// The image processor's settings, in `processor_config.json` or
        /// `preprocessor_config.json`.
        case processor
    }

    let text: Checkpoint
    let tensors: Checkpoint
    private let configuration: JSONValue?
    private let processor: JSONValue?
    private let processorFile: String

    init(_ checkpoint: Checkpoint, projector: NamedRegion?) throws(CheckpointError) {
        text = checkpoint
        if let projector {
            tensors = try GGUF.open(projector)
            (configuration, processor, processorFile) = (nil, nil, projector.name)
            return
        }
        guard checkpoint.format == .safetensors else {
            throw .missingFile(name: "mmproj-*.gguf", wantedBy: "image input")
        }
        tensors = try checkpoint.visionPart() ?? checkpoint
        configuration = try checkpoint.json(named: "config.json")
        let nested = try checkpoint.json(named: "processor_config.json")?["image_processor"]
        processorFile = nested == nil ? "preprocessor_config.json" : "processor_config.json"
        processor = nested == nil ? try checkpoint.json(named: processorFile) : nested
    }

    /// Whether a vision encoder comes from an mmproj file.
    var isGGUF: Bool { tensors.format == .gguf }
    /// The name of the file that describes a vision encoder, for error messages.
    var fileName: String { tensors.metadata.file }

    /// Identifies a vision encoder's family. Throws if it is unknown or is not the text model's.
    func kind() throws(CheckpointError) -> VisionShape.Kind {
        let kinds = VisionShape.Kind.allCases
        let types = kinds.map { isGGUF ? [$0.family.projectorType] : $0.family.modelTypes }
        let general = try tensors.metadata.string("clip.projector_type")
        let type =
            try tensors.metadata.string("clip.vision.projector_type") ?? general ?? configuration?[
                "model_type"]?.string ?? "none"
        guard let index = types.firstIndex(where: { $0.contains(type) }) else {
            throw .unsupported(
                file: fileName, what: "vision encoder", found: String(type.prefix(80)),
                supported: types.flatMap(\.self))
        }
        guard !isGGUF || kinds[index].family.architectures.contains(text.architecture) else {
            throw mismatch("a \(kinds[index].family.name) model")
        }
        return kinds[index]
    }

    /// The error for a vision encoder that was made for another text model.
    func mismatch(_ other: String) -> CheckpointError {
        .metadata(
            file: fileName, key: "clip.vision", expected: "the vision encoder of this model",
            found: "that of \(other). Use the mmproj file that was published with the model")
    }

    /// Returns the dimensions of a vision encoder's tensor, or nil if there is no such tensor.
    func dimensions(of name: String) -> [Int]? { tensors.tensor(name)?.shape }
}

// MARK: settings

extension VisionFiles {
    /// Returns a vision encoder's setting from a JSON file, or nil if it is absent or null. Dots in
    /// `key` separate the names of nested objects.
    func value(_ key: String, in place: Place = .encoder) -> JSONValue? {
        let root =
            switch place {
            case .model: configuration
            case .encoder: configuration?["vision_config"]
            case .processor: processor
            }
        let value = key.split(separator: ".").reduce(root) { $0?[String($1)] }
        return value == .null ? nil : value
    }

    func wrong(_ key: String, in place: Place = .encoder, expected: String) -> CheckpointError {
        .metadata(
            file: place == .processor ? processorFile : fileName, key: key, expected: expected,
            found: value(key, in: place)?.kind ?? "nothing")
    }

    /// Reads a vision encoder's integer setting, from a JSON file or from the mmproj file's key
    /// `clip.vision.` followed by `gguf`.
    func count(
        _ key: String, in place: Place = .encoder, gguf: String? = nil, or fallback: Int,
        range: ClosedRange<Int> = 1...1 << 30
    ) throws(CheckpointError) -> Int {
        let expected = "an integer from \(range.lowerBound) to \(range.upperBound)"
        if let name = gguf.map({ "clip.vision." + $0 }),
            let count = try tensors.metadata.integer(name)
        {
            guard range.contains(count) else {
                throw .metadata(file: fileName, key: name, expected: expected, found: "\(count)")
            }
            return count
        }
        guard let value = value(key, in: place) else { return fallback }
        guard let count = value.integer, range.contains(count) else {
            throw wrong(key, in: place, expected: expected)
        }
        return count
    }

    /// Reads the epsilon of a vision transformer's norms.
    func epsilon(_ key: String, or fallback: Double = 1e-6) throws(CheckpointError) -> Float {
        let stored = try tensors.metadata.double("clip.vision.attention.layer_norm_epsilon")
        return Float(stored ?? value(key)?.number ?? fallback)
    }

    func ropeBase(or fallback: Float) -> Float {
        (value("rope_parameters.rope_theta") ?? value("rope_theta"))?.number.map(Float.init)
            ?? fallback
    }

    func activation(_ key: String, in place: Place = .encoder, or fallback: Activation)
        throws(CheckpointError) -> Activation
    {
        guard let name = value(key, in: place) else { return fallback }
        switch name.string {
        case "silu": return .silu
        case "gelu": return .geluErf
        case "gelu_pytorch_tanh", "gelu_new": return .geluTanh
        default: throw wrong(key, in: place, expected: "silu, gelu or gelu_pytorch_tanh")
        }
    }

    /// Reads the settings that all families of vision encoders share, over a family's defaults.
    func readCommon(into shape: inout VisionShape) throws(CheckpointError) {
        let isQwen = [.qwen3VL, .glmOCR].contains(shape.kind)
        shape.layerCount = try count(
            isQwen ? "depth" : "num_hidden_layers", gguf: "block_count", or: shape.layerCount,
            range: VisionShape.layerCounts)
        shape.headCount = try count(
            isQwen ? "num_heads" : "num_attention_heads", gguf: "attention.head_count",
            or: shape.headCount)
        shape.hiddenSize = try count("hidden_size", gguf: "embedding_length", or: shape.hiddenSize)
        shape.headSize = shape.hiddenSize / shape.headCount
        shape.feedForwardSize = try count(
            "intermediate_size", gguf: "feed_forward_length", or: shape.feedForwardSize)
        shape.patchSize = try count(
            "patch_size", gguf: "patch_size", or: shape.patchSize, range: VisionShape.patchSizes)
        shape.outputSize = try text.metadata.integer(text.architecture + ".embedding_length") ?? 0
        let made = try tensors.metadata.integer("clip.vision.projection_dim") ?? shape.outputSize
        guard made == shape.outputSize else {
            throw mismatch("a model with the hidden size \(made) instead of \(shape.outputSize)")
        }
        shape.filterNumber = try count(
            "resample", in: .processor, or: shape.filterNumber, range: 1...3)
        try readNormalization(into: &shape)
    }

    private func readNormalization(into shape: inout VisionShape) throws(CheckpointError) {
        let factor = value("rescale_factor", in: .processor)?.number ?? 1 / 255
        guard abs(255 * factor - 1) < 1e-4 else {
            throw wrong("rescale_factor", in: .processor, expected: "1 / 255")
        }
        for key in ["do_rescale", "do_resize"] where value(key, in: .processor)?.bool == false {
            throw wrong(key, in: .processor, expected: "true")
        }
        guard value("do_normalize", in: .processor)?.bool != false else {
            (shape.means, shape.deviations) = ([0, 0, 0], [1, 1, 1])
            return
        }
        shape.means = try channels("image_mean") ?? shape.means
        shape.deviations = try channels("image_std") ?? shape.deviations
    }

    /// Reads an image processor's setting that has a number for each of red, green and blue.
    private func channels(_ key: String) throws(CheckpointError) -> [Float]? {
        let value = value(key, in: .processor)
        let numbers =
            try tensors.metadata.doubles("clip.vision." + key) ?? value?.array?.compactMap(\.number)
            ?? value?.number.map { [$0, $0, $0] }
        return numbers?.map(Float.init)
    }

    /// Whether a GGUF text model's vocabulary lacks a token.
    func lacks(token: String) throws(CheckpointError) -> Bool {
        guard text.format == .gguf else { return false }
        return try text.metadata.strings("tokenizer.ggml.tokens")?.contains(token) == false
    }
}
