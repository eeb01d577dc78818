import JSON

/// Translates `config.json` and its companion files to GGUF metadata. Reads the fields of both
/// transformers 4 (`rope_theta`, `rope_scaling`) and transformers 5 (`rope_parameters`).
struct HuggingFaceConfiguration {
    let files: HuggingFaceFiles
    let family: any ModelFamily
    /// The text model's part of `config.json`, with the model family's defaults filled in.
    let json: TrackedFields
    /// All of `config.json` if the text model is part of a multimodal model, and nil otherwise.
    let multimodal: JSONValue?
    var metadata = Metadata(file: "config.json")
    /// Whether the embedding and output head are tied, or nil to infer it from the tensors.
    var isTied: Bool?
    var headSize = 0
    /// The number of RoPE dimensions per head, if the model family overrides the usual calculation.
    var turnedCount: Int?
    /// The RoPE parameters, if a model family keeps them in a nonstandard place or form in
    /// `config.json`.
    var rotation: JSONValue?
    /// Tensors synthesized from `config.json` because GGUF stores them as tensors, such as RoPE
    /// frequency divisors.
    var tables: [(name: String, numbers: [Float])] = []
    /// The fields of `generation_config.json` that would change responses, and are not applied.
    var unsupportedSettings: [String] = []
    /// The row and column count of an FP8 block, whose elements share one scale.
    private(set) var scaledBlock: [Int]?

    var architecture: String { family.architecture }
    /// Whether the text model is part of a multimodal model.
    var isPart: Bool { multimodal != nil }
    /// Whether the family is supported. If not, lesser obstacles must not hide that one.
    var isKnown: Bool { !(family is UnknownFamily) }

    init(_ files: HuggingFaceFiles, name: String) throws(CheckpointError) {
        guard let whole = try files.json("config.json") else {
            throw OtherFiles.error(in: files, without: "config.json")
        }
        let part = Self.textPart(of: whole)
        let text = part ?? whole
        guard let type = text["model_type"]?.string else {
            throw .metadata(
                file: "config.json", key: "model_type", expected: "a string",
                found: text["model_type"]?.kind ?? "no such key")
        }
        self.files = files
        family = ModelFamilies.family(of: type) ?? UnknownFamily(type: type)
        json = TrackedFields(Self.completing(text, family))
        multimodal = part == nil ? nil : whole
        for place in [text, whole] where isKnown {
            guard let tool = Self.quantizer(place) else { continue }
            guard family.quantizations.contains(tool) else {
                throw .quantized(file: "config.json", found: tool)
            }
        }
        scaledBlock = (json["quantization_config"] ?? whole["quantization_config"])?[
            "weight_block_size"]?.array?.map { $0.integer ?? 0 }
        metadata.add(.string(architecture), for: "general.architecture")
        metadata.add(.string(name), for: "general.name")
        metadata.add(.string(whole["model_type"]?.string ?? type), for: Checkpoint.modelTypeKey)
        if let license = json["license"]?.string {
            metadata.add(.string(license), for: "general.license")
        }
        // The family's metadata is added first, so it takes precedence over the common fields.
        try family.read(&self)
        try readSizes()
        try readActivation()
        if family.isRotated, isKnown { try readRotation() }
        if try hasClassifier() {
            add(Self.rankPooling, for: "pooling_type")
        } else {
            try isEncoder ? readPooling() : readLastRow()
        }
        try readTokens()
        try requireSupportedFields()
    }

    /// Whether the model has bidirectional attention.
    var isEncoder: Bool {
        ModelFamilies.traits[architecture]?.isEncoder == true
            || metadata[architecture + ".attention.causal"] == .bool(false)
    }

    /// Returns the quantization method that `config.json` names, or nil if the weights are not
    /// quantized. Every method that stores FP8 or FP4 weights with plain scales counts as `fp8`.
    private static func quantizer(_ json: JSONValue) -> String? {
        let fields = json["quantization_config"]
        guard let method = fields?["quant_method"], method != .null else {
            return json["quantization"]?["bits"] == nil ? nil : "MLX"
        }
        let name = method.string ?? method.kind
        // A transform of anything but the weights would have to run with the model.
        let transforms = fields?["transform_config"]?["config_groups"]?.object?.values ?? []
        let places = transforms.flatMap { $0["apply"]?.array ?? [] }.map { $0["location"]?.string }
        guard places.allSatisfy({ $0?.hasPrefix("weight_") == true }) else {
            return name + " and a transform_config"
        }
        let floats = [
            "FP8", "NVFP4", "W4A16_NVFP4", "MIXED_PRECISION", "float-quantized",
            "nvfp4-pack-quantized", "mxfp4-pack-quantized",
        ]
        let format = (fields?["quant_algo"] ?? fields?["format"])?.string ?? ""
        guard format == "mixed-precision" else { return floats.contains(format) ? "fp8" : name }
        // The tensors decide for a group that names no format.
        let groups = fields?["config_groups"]?.object?.values ?? []
        let other = groups.compactMap { $0["format"]?.string }.first { !floats.contains($0) }
        return other.map { "\(name) (\($0.prefix(80)))" } ?? "fp8"
    }

    /// Returns the text configuration of a multimodal model, or nil for a text-only model.
    private static func textPart(of json: JSONValue) -> JSONValue? {
        guard let type = json["model_type"]?.string, let family = ModelFamilies.family(of: type),
            family.type != type,
            // Early Qwen checkpoints have no separate `text_config`.
            case .object(var text) = json["text_config"] ?? json
        else { return nil }
        for key in ["bos_token_id", "eos_token_id"] {
            if let value = json[key] { text.add(value, for: key) }
        }
        // Weight tying is set at the top level, where it defaults to true.
        text.set(json["tie_word_embeddings"] ?? .bool(true), for: "tie_word_embeddings")
        let own = text["model_type"]?.string.map { ModelFamilies.family(of: $0)?.type ?? $0 }
        text.set(.string(own ?? family.type), for: "model_type")
        return .object(text)
    }

    /// Returns `config.json` with nonstandard fields added under their standard names, and with the
    /// model family's defaults for absent fields.
    private static func completing(_ json: JSONValue, _ family: any ModelFamily) -> JSONValue {
        guard case .object(var object) = json else { return json }
        for (own, usual) in family.synonyms {
            if let value = object[own] { object.add(value, for: usual) }
        }
        for (name, value) in family.defaults.all { object.add(value, for: name) }
        return .object(object)
    }

    /// Reads a tokenizer's files without a model, so `config.json` may be absent.
    init(vocabularyOf files: HuggingFaceFiles, name: String) throws(CheckpointError) {
        self.files = files
        json = TrackedFields(try files.json("config.json") ?? .null)
        multimodal = nil
        family = UnknownFamily(type: json["model_type"]?.string ?? "none")
        metadata.add(.string(name), for: "general.name")
        try readTokens()
    }

    func integer(_ key: String) throws(CheckpointError) -> Int? {
        guard let value = json[key], value != .null else { return nil }
        guard let integer = value.integer, integer >= 0 else {
            throw wrong(key, "a non-negative integer", value)
        }
        return integer
    }

    func wrong(_ key: String, _ expected: String, _ found: JSONValue?) -> CheckpointError {
        .metadata(
            file: "config.json", key: key, expected: expected, found: found?.kind ?? "no such key")
    }

    mutating func add(_ value: Int?, for key: String) {
        if let value { metadata.add(.integer(Int64(value)), for: architecture + "." + key) }
    }

    mutating func add(_ value: Double?, for key: String) {
        if let value { metadata.add(.double(value), for: architecture + "." + key) }
    }

    mutating func add(_ values: [Int], for key: String) {
        metadata.add(.integers(values.map { Int64($0) }), for: architecture + "." + key)
    }

    private mutating func readSizes() throws(CheckpointError) {
        let hidden = try integer("hidden_size")
        let heads = try integer("num_attention_heads")
        add(try integer("vocab_size"), for: "vocab_size")
        add(hidden, for: "embedding_length")
        add(try integer("num_hidden_layers"), for: "block_count")
        add(heads, for: "attention.head_count")
        add(try integer("num_key_value_heads") ?? heads, for: "attention.head_count_kv")
        add(try integer("intermediate_size"), for: "feed_forward_length")
        add(try integer("max_position_embeddings"), for: "context_length")
        if let size = try integer("head_dim") {
            headSize = size
        } else if let hidden, let heads, heads > 0 {
            headSize = hidden / heads
        }
        add(headSize, for: "attention.key_length")
        add(headSize, for: "attention.value_length")
        if family.hasLayerNorm {
            add(json["layer_norm_eps"]?.number, for: "attention.layer_norm_epsilon")
        } else {
            add(json["rms_norm_eps"]?.number, for: "attention.layer_norm_rms_epsilon")
        }
        if json["is_causal"]?.bool == false {
            metadata.add(.bool(false), for: architecture + ".attention.causal")
        }
        isTied = json["tie_word_embeddings"]?.bool
    }

    private mutating func readActivation() throws(CheckpointError) {
        let name = json[family.activationField]?.string
        if let only = family.activation {
            guard let name, name != only else { return }
            throw .unsupported(
                file: "config.json", what: family.activationField, found: name, supported: [only])
        }
        if let name { metadata.add(.string(name), for: architecture + ".activation") }
    }

    private mutating func readTokens() throws(CheckpointError) {
        let generation = try files.json("generation_config.json")
        let tokenizer = try files.json("tokenizer_config.json")
        for (key, name) in [("bos_token_id", "bos"), ("eos_token_id", "eos")] {
            let values = [generation?[key], json[key]].compactMap { $0 }
            let value = values.first { $0 != .null } ?? .null
            let ids = value.array?.compactMap(\.integer) ?? [value.integer].compactMap { $0 }
            let key = "tokenizer.ggml.\(name)_token_id"
            if ids.count == 1 { metadata.add(.integer(Int64(ids[0])), for: key) }
            if ids.count > 1 { metadata.add(.integers(ids.map { Int64($0) }), for: key) }
        }
        for key in ["add_bos_token", "add_eos_token"] {
            if let value = tokenizer?[key]?.bool {
                metadata.add(.bool(value), for: "tokenizer.ggml.\(key)")
            }
        }
        if let generation { try readGeneration(generation) }
        try readTemplates(tokenizer)
    }

    private mutating func readTemplates(_ tokenizer: JSONValue?) throws(CheckpointError) {
        let own = try files.text("chat_template.jinja")
        if let text = try files.text(SafetensorsDirectory.toolTemplateFile) {
            metadata.add(.string(text), for: "tokenizer.chat_template.tool_use")
        }
        // A separate template file is newer than the configuration and takes precedence.
        var named = own == nil ? try Self.templates(in: tokenizer, of: "tokenizer_config.json") : []
        // Multimodal models may store the template only in their processor's file.
        let processor = try files.json("chat_template.json")
        if own == nil, !named.contains(where: { $0.name == "default" }) {
            named += try Self.templates(in: processor, of: "chat_template.json")
        }
        if own == nil, isPart, family.prefersProcessorTemplate {
            for file in ["processor_config.json", "chat_template.json"] {
                named += try Self.templates(in: try files.json(file), of: file)
            }
        }
        for (name, text) in named where name != "default" {
            metadata.add(.string(text), for: "tokenizer.chat_template.\(name)")
        }
        if let text = own ?? named.last(where: { $0.name == "default" })?.text {
            metadata.add(.string(text), for: "tokenizer.chat_template")
        }
    }

    /// Reads the `chat_template` field of a Hugging Face configuration file: one template, which is
    /// named `default`, a list of named templates, or an object that maps names to templates.
    private static func templates(in json: JSONValue?, of file: String) throws(CheckpointError)
        -> [(name: String, text: String)]
    {
        guard let field = json?["chat_template"], field != .null else { return [] }
        let entries: [(name: String?, value: JSONValue?)] =
            field.array?.map { ($0["name"]?.string, $0["template"]) }
            ?? field.object.map { zip($0.keys, $0.values).map { ($0, $1) } }
            ?? [("default", field)]
        return try entries.map { name, value throws(CheckpointError) in
            guard let name, let text = value?.string else {
                throw .metadata(
                    file: file, key: "chat_template",
                    expected: "a string, or a list of objects with a name and a template",
                    found: name == nil ? "an entry without a name" : value?.kind ?? "no template")
            }
            return (name, text)
        }
    }
}
