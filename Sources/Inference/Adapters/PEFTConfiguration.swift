import Checkpoints
import JSON
import Primitives

/// The settings in `adapter_config.json` that affect a merge.
///
/// `target_modules` and `layers_to_transform` are not among them, because the tensors show what is
/// adapted. Neither is `fan_in_fan_out`, which PEFT ignores for linear layers.
struct PEFTConfiguration {
    let baseName: String?
    /// The rank of every update, or nil if `rank_pattern` lets it vary.
    let rank: Int?
    let isRankStabilized: Bool
    let usesDoRA: Bool
    /// Whether a fully trained embedding or output head stays tied to the other.
    let keepsTies: Bool
    private let alpha: Double
    private let alphaPatterns: [(pattern: ModulePattern, alpha: Double)]
    private let copiedModules: [String]

    init(_ file: NamedRegion) throws(AdapterError) {
        guard file.region.byteCount <= Limits.adapterConfigurationByteCount else {
            throw .damaged("\(file.name) is too large to be an adapter's configuration")
        }
        let json = try AdapterError.reading { () throws(CheckpointError) in try file.json() }
        try Self.requirePlainLoRA(json)
        func field<Value>(_ key: String, _ expected: String, _ read: (JSONValue) -> Value?)
            throws(AdapterError) -> Value?
        {
            guard let value = json[key], value != .null else { return nil }
            guard let result = read(value) else {
                throw .damaged("'\(key)' in \(file.name) is \(value.kind) instead of \(expected)")
            }
            return result
        }
        baseName = json["base_model_name_or_path"]?.string
        // PEFT's defaults for the rank and alpha are both 8.
        let rank = try field("r", "an integer", \.integer) ?? 8
        self.rank = json["rank_pattern"]?.isSet == true ? nil : rank
        alpha = try field("lora_alpha", "a number", \.finiteNumber) ?? 8
        isRankStabilized = try field("use_rslora", "a boolean", \.bool) ?? false
        usesDoRA = try field("use_dora", "a boolean", \.bool) ?? false
        keepsTies = try field("ensure_weight_tying", "a boolean", \.bool) ?? false
        copiedModules = try field("modules_to_save", "a list", \.array)?.compactMap(\.string) ?? []
        let patterns = try field("alpha_pattern", "an object", \.object) ?? JSONObject()
        guard patterns.keys.count <= Limits.adapterPatternCount else {
            throw .unsupported("'alpha_pattern' has over \(Limits.adapterPatternCount) entries")
        }
        var alphaPatterns: [(ModulePattern, Double)] = []
        for (key, value) in zip(patterns.keys, patterns.values) {
            guard let alpha = value.finiteNumber else {
                throw .damaged("'alpha_pattern' in \(file.name) has \(value.kind) for an alpha")
            }
            alphaPatterns.append((try ModulePattern(key), alpha))
        }
        self.alphaPatterns = alphaPatterns
    }

    /// The alpha of a module's update: that of the first matching pattern, or else the default.
    func alpha(of module: String) throws(AdapterError) -> Double {
        for (pattern, alpha) in alphaPatterns where try pattern.matches(module) { return alpha }
        return alpha
    }

    /// Whether the adapter has a fully trained copy of a module.
    func copies(_ module: String) -> Bool { copiedModules.contains { module.hasSuffix($0) } }

    /// The initializations that leave the base model's weights as they are.
    private static let plainInitializations = ["gaussian", "eva", "orthogonal", "mica", "nora"]
    /// The switches and option groups that are implemented here or that affect only training.
    private static let knownOptions = [
        "use_rslora", "use_dora", "eva_config", "megatron_config", "runtime_config",
        "loftq_config", "corda_config",
    ]
    private static let otherVariants = [
        "layer_replication", "target_parameters", "trainable_token_indices",
    ]

    /// Throws unless the adapter is LoRA or DoRA over the unchanged base model. PEFT adds each new
    /// variant as a `use_` switch or a `_config` group, so unknown ones are refused too.
    private static func requirePlainLoRA(_ json: JSONValue) throws(AdapterError) {
        guard let fields = json.object, let type = json["peft_type"]?.string else {
            throw AdapterError(
                "adapter_config.json has no 'peft_type', so PEFT did not write it. Merge the "
                    + "adapter with the tool that trained it, such as mlx_lm.fuse, and import the "
                    + "result.")
        }
        guard type.uppercased() == "LORA" else {
            throw .unsupported("The adapter's type is \(type.prefix(80)) instead of LORA")
        }
        guard json["alora_invocation_tokens"]?.isSet != true else { throw .activated }
        if let method = json["init_lora_weights"]?.string,
            !plainInitializations.contains(method.lowercased())
        {
            throw .unsupported(
                "The adapter's initialization, '\(method.prefix(80))', changes the base model")
        }
        for (key, value) in zip(fields.keys, fields.values)
        where value.isSet && !knownOptions.contains(key) {
            guard key.hasPrefix("use_") || key.hasSuffix("_config") || otherVariants.contains(key)
            else { continue }
            throw .unsupported("adapter_config.json sets '\(key.prefix(80))'")
        }
    }
}

extension JSONValue {
    fileprivate var finiteNumber: Double? { number.flatMap { Float($0).isFinite ? $0 : nil } }

    /// Whether an option has a value other than null, false or an empty collection.
    fileprivate var isSet: Bool {
        ![.null, .bool(false), .array([]), .object(JSONObject())].contains(self)
    }
}
