import JSON
import Primitives
public import Transformers

/// Serializes a LoRA adapter for PEFT and llama.cpp. The same adapter always yields the same bytes.
public struct AdapterExport: Sendable {
    public static let configurationName = "adapter_config.json"
    public static let safetensorsName = "adapter_model.safetensors"
    public static let ggufName = "adapter.gguf"

    private let adapter: Adapter
    private let shape: ModelShape
    private let baseName: String
    private let modules: PEFTModules

    /// Prepares to serialize an adapter of a model that has this shape and name.
    ///
    /// - Parameter modelType: The `model_type` of the model's Hugging Face files, if it is known.
    public init(_ adapter: Adapter, shape: ModelShape, baseName: String, modelType: String? = nil) {
        (self.adapter, self.shape, self.baseName) = (adapter, shape, baseName)
        modules = PEFTModules(shape, modelType: modelType, name: baseName)
    }

    /// The files of an adapter directory, which both PEFT and llama.cpp can load.
    public func files() -> [(name: String, bytes: [UInt8])] {
        [
            (Self.configurationName, configuration()), (Self.safetensorsName, safetensors()),
            (Self.ggufName, gguf()),
        ]
    }

    // MARK: PEFT

    /// The targets that share a fused projection. Their matrices are joined to one pair, whose rank
    /// is the sum of theirs.
    private var fusedTargets: [AdapterTarget] {
        modules.fusesGate ? adapter.layout.targets.filter { $0 == .gate || $0 == .up } : []
    }

    /// PEFT's `adapter_config.json`.
    public func configuration() -> [UInt8] {
        let names = adapter.layout.targets.filter { !fusedTargets.dropFirst().contains($0) }
            .map(modules.name)
        // A vision encoder's projections have the same names, so a pattern keeps them out.
        let part = modules.root.split(separator: ".").dropFirst().first
        let pattern = part.map { #".*\.\#($0)\..*\.(\#(names.joined(separator: "|")))"# }
        let targets =
            pattern.map { JSONText.quoted($0) }
            ?? "[\(names.map { JSONText.quoted($0) }.joined(separator: ", "))]"
        // Other programs, such as vLLM, read alpha as an integer.
        func text(_ alpha: Double) -> String {
            wholeNumber(alpha).map { "\($0)" } ?? JSONText.number(alpha)
        }
        let (rank, alpha) = (adapter.layout.rank, Double(adapter.alpha))
        var fields = [
            ("peft_type", "\"LORA\""), ("task_type", "\"CAUSAL_LM\""),
            ("base_model_name_or_path", JSONText.quoted(baseName)),
            ("r", "\(rank)"), ("lora_alpha", text(alpha)), ("lora_dropout", "0.0"),
            ("target_modules", targets),
            ("bias", "\"none\""), ("fan_in_fan_out", "false"), ("inference_mode", "true"),
        ]
        if fusedTargets.count == 2 {
            let name = JSONText.quoted(PEFTModules.fusedName)
            fields.append(("rank_pattern", "{\(name): \(2 * rank)}"))
            fields.append(("alpha_pattern", "{\(name): \(text(2 * alpha))}"))
        }
        let lines = fields.map { "  \"\($0)\": \($1)" }
        return Array("{\n\(lines.joined(separator: ",\n"))\n}\n".utf8)
    }

    /// PEFT's `adapter_model.safetensors`, in Float32.
    public func safetensors() -> [UInt8] {
        var (header, data) = (JSONLine(), ByteWriter(reserving: 4 * adapter.parameters.count))
        header.add("__metadata__", raw: "{\"format\":\"pt\"}")
        func add(_ name: String, _ values: ArraySlice<Float>, columnCount: Int) {
            var entry = JSONLine()
            entry.add("dtype", "F32")
            entry.add("shape", [values.count / columnCount, columnCount])
            entry.add("data_offsets", [data.count, data.count + 4 * values.count])
            header.add(name, entry)
            data.write(floats: values)
        }
        let fused = fusedTargets
        for pair in adapter.layout.pairs where !fused.dropFirst().contains(pair.target) {
            let (a, b) =
                fused.contains(pair.target)
                ? joined(fused.compactMap { adapter.layout.pair(layer: pair.layer, target: $0) })
                : (adapter.parameters[pair.a], huggingFaceB(of: pair))
            let module = modules.path(of: pair.target, layer: pair.layer)
            add(module + ".lora_A.weight", a, columnCount: pair.inputCount)
            add(module + ".lora_B.weight", b, columnCount: a.count / pair.inputCount)
        }
        var text = Array(header.text.utf8)
        text += repeatElement(UInt8(ascii: " "), count: -text.count & 7)
        var writer = ByteWriter(reserving: 8 + text.count + data.count)
        writer.write(UInt64(text.count))
        writer.write(text)
        writer.write(data.bytes)
        return writer.bytes
    }

    /// Stacks the A matrices of a layer's gate and up projections, and gives each B its own rows
    /// and columns in one that is otherwise zero.
    private func joined(_ pairs: [AdapterLayout.Pair]) -> (ArraySlice<Float>, ArraySlice<Float>) {
        let (rank, rowCount) = (adapter.layout.rank, pairs[0].outputCount)
        var b = [Float](repeating: 0, count: 2 * rowCount * pairs.count * rank)
        for (index, pair) in pairs.enumerated() {
            for row in 0..<rowCount {
                let from = pair.b.lowerBound + row * rank
                let to = ((pair.target == .up ? rowCount + row : row) * pairs.count + index) * rank
                b[to..<to + rank] = adapter.parameters[from..<from + rank]
            }
        }
        return (pairs.flatMap { adapter.parameters[$0.a] }[...], b[...])
    }

    private func huggingFaceB(of pair: AdapterLayout.Pair) -> ArraySlice<Float> {
        guard pair.target == .query || pair.target == .key else {
            return adapter.parameters[pair.b]
        }
        let rank = adapter.layout.rank
        var b = [Float](repeating: 0, count: pair.b.count)
        for row in 0..<pair.outputCount {
            let (from, to) = (
                pair.b.lowerBound + row * rank, shape.huggingFaceRow(ofRotatedRow: row)
            )
            b[to * rank..<(to + 1) * rank] = adapter.parameters[from..<from + rank]
        }
        return b[...]
    }

    // MARK: GGUF

    private static let alignment = 32

    /// A GGUF adapter in Float32, for llama.cpp's `--lora`.
    public func gguf() -> [UInt8] {
        let (rank, layout) = (adapter.layout.rank, adapter.layout)
        let tensors = layout.pairs.flatMap { pair in
            let name = "blk.\(pair.layer).\(Self.ggufModules[pair.target.rawValue]).weight"
            return [
                (name: name + ".lora_a", columnCount: pair.inputCount, place: pair.a),
                (name: name + ".lora_b", columnCount: rank, place: pair.b),
            ]
        }
        let texts = [
            ("general.architecture", ggufArchitecture), ("general.type", "adapter"),
            ("general.base_model.0.name", baseName), ("adapter.type", "lora"),
        ]
        var writer = ByteWriter(reserving: 1_024 + 128 * tensors.count + 4 * layout.parameterCount)
        writer.write("GGUF".utf8)
        writer.write(UInt32(3))
        writer.write(UInt64(tensors.count))
        writer.write(UInt64(texts.count + 2))
        for (key, text) in texts {
            writer.write(key: key, type: .string)
            writer.write(ggufString: text)
        }
        writer.write(key: "general.base_model.count", type: .uint32)
        writer.write(UInt32(1))
        writer.write(key: "adapter.lora.alpha", type: .float32)
        writer.write(adapter.alpha.bitPattern)
        var offset = 0
        for tensor in tensors {
            writer.write(ggufString: tensor.name)
            writer.write(UInt32(2))
            writer.write(UInt64(tensor.columnCount))
            writer.write(UInt64(tensor.place.count / tensor.columnCount))
            // GGML's type 0 is Float32.
            writer.write(UInt32(0))
            writer.write(UInt64(offset))
            offset += 4 * tensor.place.count
            offset += -offset & (Self.alignment - 1)
        }
        writer.pad(to: Self.alignment)
        for tensor in tensors {
            writer.write(floats: adapter.parameters[tensor.place])
            writer.pad(to: Self.alignment)
        }
        return writer.bytes
    }

    private static let ggufModules = [
        "attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down",
    ]

    /// The architecture of the base model's GGUF file, which llama.cpp requires an adapter to
    /// repeat. Qwen3-VL is recognized by its multi-axis RoPE.
    private var ggufArchitecture: String {
        switch shape.architecture {
        case .llama where shape.isMinistral3: "mistral3"
        case .gemma3 where shape.isGemma1: "gemma"
        case .qwen3 where shape.images.axes != nil: "qwen3vl"
        default: shape.architecture.name
        }
    }
}

extension ByteWriter {
    fileprivate enum GGUFType: UInt32 {
        case uint32 = 4
        case float32 = 6
        case string = 8
    }

    fileprivate mutating func write(floats: ArraySlice<Float>) {
        for number in floats { write(number.bitPattern) }
    }

    fileprivate mutating func write(ggufString text: String) {
        write(UInt64(text.utf8.count))
        write(text.utf8)
    }

    fileprivate mutating func write(key: String, type: GGUFType) {
        write(ggufString: key)
        write(type.rawValue)
    }

    fileprivate mutating func pad(to alignment: Int) {
        write(repeatElement(0, count: -count & (alignment - 1)))
    }
}
