import JSON

/// Readers for the RoPE settings: `rope_parameters` in transformers 5, or `rope_theta` and
/// `rope_scaling` in transformers 4.
extension HuggingFaceConfiguration {
    /// The RoPE parameters in `config.json`. If it has both `rope_scaling` and `rope_parameters`,
    /// the older `rope_scaling` wins, as in transformers.
    var usualRotation: JSONValue {
        [json["rope_scaling"], json["rope_parameters"]].compactMap { $0 }
            .first { $0 != .null } ?? .null
    }

    /// Reads the RoPE settings of a model whose sliding-window layers have their own base.
    /// transformers 5 lists parameters for both layer types. `rope_scaling` applies to the
    /// full-attention layers and is merged with their parameters.
    mutating func readLocalRotation() throws(CheckpointError) {
        let local = json["rope_parameters"]?["sliding_attention"] ?? .null
        let type = (local["rope_type"] ?? local["type"])?.string ?? "default"
        guard type == "default" else {
            throw .unsupported(
                file: "config.json", what: "RoPE scaling of sliding_attention", found: type,
                supported: ["default"])
        }
        let base = local["rope_theta"]?.number ?? json["rope_local_base_freq"]?.number ?? 10_000
        add(try rotationBase(base, among: local), for: "rope.freq_base_swa")
        var full = json["rope_scaling"]?.object ?? JSONObject()
        if let more = json["rope_parameters"]?["full_attention"]?.object {
            for (key, value) in zip(more.keys, more.values) { full.add(value, for: key) }
        }
        rotation = .object(full)
    }

    mutating func readRotation() throws(CheckpointError) {
        var parameters = rotation ?? usualRotation
        if let full = parameters["full_attention"] {
            if let local = parameters["sliding_attention"]?["rope_theta"]?.number {
                add(try rotationBase(local, among: parameters), for: "rope.freq_base_swa")
            }
            parameters = full
        }
        let theta = parameters["rope_theta"]?.number ?? json["rope_theta"]?.number ?? 10_000
        add(try rotationBase(theta, among: parameters), for: "rope.freq_base")
        let share =
            (parameters["partial_rotary_factor"] ?? json["partial_rotary_factor"])?.number ?? 1
        guard share > 0, share <= 1, headSize <= 4_096 else {
            throw wrong("partial_rotary_factor", "a number up to 1", json["partial_rotary_factor"])
        }
        let dimension = turnedCount ?? Int(Double(headSize) * share)
        add(dimension, for: "rope.dimension_count")
        try readScaling(parameters, base: theta, dimension: dimension)
    }

    /// Validates a RoPE base from `config.json` and rounds it to Float32, as GGUF does, so that
    /// safetensors and GGUF files yield the same model.
    func rotationBase(
        _ value: Double?, among parameters: JSONValue
    ) throws(CheckpointError) -> Double {
        guard let value, value > 1, value < 0x1p100 else {
            throw wrong("rope_theta", "a number above 1", json["rope_theta"] ?? parameters)
        }
        return Double(Float(value))
    }

    private mutating func readScaling(_ parameters: JSONValue, base: Double, dimension: Int)
        throws(CheckpointError)
    {
        let source = self
        func number(_ key: String) throws(CheckpointError) -> Double {
            guard let value = parameters[key]?.number ?? source.json[key]?.number, value > 0 else {
                throw source.wrong("rope_scaling." + key, "a positive number", parameters[key])
            }
            return value
        }
        let type = (parameters["rope_type"] ?? parameters["type"])?.string ?? "default"
        switch type {
        // "dynamic" has no effect within the context length, which requests never exceed. "mrope"
        // differs only for images.
        case "default", "dynamic", "mrope": break
        case "proportional":
            // A fraction of the pairs rotate at their usual frequencies, and a huge divisor
            // disables the rest.
            let share = parameters["partial_rotary_factor"]?.number ?? 1
            let turned = Int(Double(dimension) * min(max(share, 0), 1) / 2)
            let divisors = (0..<dimension / 2).map { $0 < turned ? 1 : Float(1e30) }
            tables.append(("rope_freqs.weight", divisors))
        case "linear":
            metadata.add(.string("linear"), for: architecture + ".rope.scaling.type")
            add(try number("factor"), for: "rope.scaling.factor")
        case "llama3":
            var context = try originalContext(parameters).map { Double($0) } ?? 0
            if context == 0 { context = try number("max_position_embeddings") }
            let divisors = llama3RopeDivisors(
                base: base, dimension: dimension, factor: try number("factor"),
                lowFrequencyFactor: try number("low_freq_factor"),
                highFrequencyFactor: try number("high_freq_factor"),
                originalContextLength: context)
            tables.append(("rope_freqs.weight", divisors))
        case "yarn": try readYarn(parameters)
        case "longrope", "su": try readLongRope(parameters)
        default:
            throw .unsupported(
                file: "config.json", what: "RoPE scaling", found: type,
                supported: ["default", "linear", "llama3", "yarn", "longrope", "dynamic"])
        }
    }

    /// Returns the context length before RoPE scaling from `config.json`. The top-level field takes
    /// precedence over the one among the RoPE parameters.
    private func originalContext(_ parameters: JSONValue) throws(CheckpointError) -> Int? {
        let key = "original_max_position_embeddings"
        return try integer(key) ?? parameters[key]?.integer
    }

    /// Whether the model uses latent attention, where YaRN scales the scores instead of the queries
    /// and keys.
    private var hasLatentAttention: Bool {
        metadata[architecture + ".attention.kv_lora_rank"] != nil
    }

    private mutating func readYarn(_ parameters: JSONValue) throws(CheckpointError) {
        metadata.add(.string("yarn"), for: architecture + ".rope.scaling.type")
        add(parameters["llama_4_scaling_beta"]?.number, for: "attention.temperature_scale")
        let context = try integer("max_position_embeddings")
        let original = try originalContext(parameters) ?? context
        add(original, for: "rope.scaling.original_context_length")
        // 0 selects the default.
        for key in ["beta_fast", "beta_slow"] {
            let beta = parameters[key]?.number ?? 0
            add(beta == 0 ? nil : beta, for: "rope.scaling.yarn_\(key)")
        }
        let factor: Double
        if let given = parameters["factor"]?.number, given > 0 {
            factor = given
        } else if let context, let original, original > 0, context > 0 {
            factor = Double(context) / Double(original)
        } else {
            throw wrong("rope_scaling.factor", "a positive number", parameters["factor"])
        }
        add(factor, for: "rope.scaling.factor")
        // Null counts as false.
        if let truncate = parameters["truncate"] {
            metadata.add(
                .bool(truncate.bool ?? false), for: architecture + ".rope.scaling.yarn_truncate")
        }
        if let attention = parameters["attention_factor"]?.number {
            add(attention, for: "rope.scaling.yarn_attn_factor")
        } else if !hasLatentAttention, let scale = parameters["mscale"]?.number,
            let scaleOfAll = parameters["mscale_all_dim"]?.number, scale != 0, scaleOfAll != 0
        {
            func share(_ weight: Double) -> Double {
                factor <= 1 ? 1 : 0.1 * weight * ExactMath.logarithm(factor) + 1
            }
            add(share(scale) / share(scaleOfAll), for: "rope.scaling.yarn_attn_factor")
        }
    }

    /// Reads LongRoPE, which has one set of divisors for sequences within the original context and
    /// another for longer ones (Phi-3).
    private mutating func readLongRope(_ parameters: JSONValue) throws(CheckpointError) {
        let lists = [
            "short_factor": "rope_factors_short.weight",
            "long_factor": "rope_factors_long.weight",
        ]
        for (key, name) in lists.sorted(by: { $0.key < $1.key }) {
            guard let numbers = parameters[key]?.array?.map({ $0.number ?? 0 }), !numbers.isEmpty
            else { throw wrong("rope_scaling." + key, "an array of numbers", parameters[key]) }
            tables.append((name, numbers.map { Float($0) }))
        }
        let context = try integer("max_position_embeddings") ?? 0
        let original = try originalContext(parameters) ?? context
        add(original, for: "rope.scaling.original_context_length")
        if let attention = parameters["attention_factor"]?.number {
            add(attention, for: "rope.scaling.attn_factor")
        } else {
            let factor =
                parameters["factor"]?.number ?? Double(context) / Double(max(1, original))
            add(longRopeAttention(factor, original), for: "rope.scaling.attn_factor")
        }
    }

    /// Returns LongRoPE's attention factor, sqrt(1 + ln(factor) / ln(original context length)), as
    /// in transformers' `_compute_longrope_parameters`.
    private func longRopeAttention(_ factor: Double, _ original: Int) -> Double {
        guard factor > 1, original > 1 else { return 1 }
        return (1 + ExactMath.logarithm(factor) / ExactMath.logarithm(Double(original)))
            .squareRoot()
    }
}

/// Computes each pair's RoPE frequency divisor under "llama3" scaling: 1 for short wavelengths,
/// `factor` for long ones, and a smooth transition between them (`_compute_llama3_parameters` in
/// transformers' `modeling_rope_utils`).
///
/// Like llama.cpp's converter, this uses Float32 and multiplies by reciprocals, so that an import
/// from safetensors has the same bits as the GGUF file.
private func llama3RopeDivisors(
    base: Double, dimension: Int, factor: Double, lowFrequencyFactor: Double,
    highFrequencyFactor: Double, originalContextLength: Double
) -> [Float] {
    let longest = originalContextLength / lowFrequencyFactor
    let shortest = originalContextLength / highFrequencyFactor
    let (low, high) = (Float(lowFrequencyFactor), Float(highFrequencyFactor))
    let logarithm = ExactMath.logarithm(base)
    return (0..<dimension / 2).map { pair in
        let exponent = Float(2 * pair) / Float(dimension)
        let frequency = 1 / Float(1 / ExactMath.exponential(-Double(exponent) * logarithm))
        let wavelength = (1 / frequency) * Float(2 * Double.pi)
        if Double(wavelength) < shortest { return 1 }
        if Double(wavelength) > longest { return Float(factor) }
        let smooth = ((1 / wavelength) * Float(originalContextLength) - low) / (high - low)
        return 1 / ((1 - smooth) / Float(factor) + smooth)
    }
}
