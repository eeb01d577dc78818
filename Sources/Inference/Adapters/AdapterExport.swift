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

    /// Prepares to serialize an adapter of a model that has this shape and name.
    public init(_ adapter: Adapter, shape: ModelShape, baseName: String) {
        (self.adapter, self.shape, self.baseName) = (adapter, shape, baseName)
    }

    /// The files of an adapter directory, which both PEFT and llama.cpp can load.
    public func files() -> [(name: String, bytes: [UInt8])] {
        [
            (Self.configurationName, configuration()), (Self.safetensorsName, safetensors()),
            (Self.ggufName, gguf()),
        ]
    }

    /// A shape records only the architecture that a model runs as, so Ministral 3 is recognized by
    /// its query scaling.
    private var isMinistral3: Bool { shape.architecture == .llama && shape.attention.growth != nil }

    // MARK: PEFT

    /// PEFT's `adapter_config.json`.
    public func configuration() -> [UInt8] {
        let names = adapter.layout.targets.map(\.moduleName)
        // Pixtral's projections have the same names, so a pattern keeps the vision encoder out.
        let targets =
            isMinistral3
            ? JSONText.quoted(#".*\.language_model\..*\.("# + names.joined(separator: "|") + ")")
            : "[\(names.map { JSONText.quoted($0) }.joined(separator: ", "))]"
        // Other programs, such as vLLM, read alpha as an integer.
        let alpha = Double(adapter.alpha)
        let fields = [
            ("peft_type", "\"LORA\""), ("task_type", "\"CAUSAL_LM\""),
            ("base_model_name_or_path", JSONText.quoted(baseName)),
            ("r", "\(adapter.layout.rank)"),
            ("lora_alpha", wholeNumber(alpha).map { "\($0)" } ?? JSONText.number(alpha)),
            ("lora_dropout", "0.0"),
            ("target_modules", targets),
            ("bias", "\"none\""), ("fan_in_fan_out", "false"), ("inference_mode", "true"),
        ]
        let lines = fields.map { "  \"\($0)\": \($1)" }
        return Array("{\n\(lines.joined(separator: ",\n"))\n}\n".utf8)
    }

    /// PEFT's `adapter_model.safetensors`, in Float32.
    public func safetensors() -> [UInt8] {
        let (rank, layout) = (adapter.layout.rank, adapter.layout)
        // These families are published as vision models, with the text model inside.
        let root = isMinistral3 || shape.images.axes != nil ? "model.language_model" : "model"
        var header = JSONLine()
        header.add("__metadata__", raw: "{\"format\":\"pt\"}")
        func describe(_ name: String, _ dimensions: [Int], _ place: Range<Int>) {
            var entry = JSONLine()
            entry.add("dtype", "F32")
            entry.add("shape", dimensions)
            entry.add("data_offsets", [4 * place.lowerBound, 4 * place.upperBound])
            header.add(name, entry)
        }
        for pair in layout.pairs {
            let block = [.gate, .up, .down].contains(pair.target) ? "mlp" : "self_attn"
            let module =
                "base_model.model.\(root).layers.\(pair.layer).\(block).\(pair.target.moduleName)"
            describe(module + ".lora_A.weight", [rank, pair.inputCount], pair.a)
            describe(module + ".lora_B.weight", [pair.outputCount, rank], pair.b)
        }
        var text = Array(header.text.utf8)
        text += repeatElement(UInt8(ascii: " "), count: -text.count & 7)
        var writer = ByteWriter(reserving: 8 + text.count + 4 * layout.parameterCount)
        writer.write(UInt64(text.count))
        writer.write(text)
        for pair in layout.pairs {
            writer.write(floats: adapter.parameters[pair.a])
            writer.write(floats: huggingFaceB(of: pair))
        }
        return writer.bytes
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
        case .llama where isMinistral3: "mistral3"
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
