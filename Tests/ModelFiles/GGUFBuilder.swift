public import Checkpoints

/// Builds a small GGUF file byte by byte.
public struct GGUFBuilder {
    public var version: UInt32 = 3
    public var alignment = 32
    private var keys: [[UInt8]] = []
    private var infos: [[UInt8]] = []
    private var data: [UInt8] = []

    public init() {}

    public static func string(_ text: String) -> [UInt8] {
        integer(UInt64(text.utf8.count)) + Array(text.utf8)
    }

    public static func integer<Value: FixedWidthInteger>(_ value: Value) -> [UInt8] {
        (0..<MemoryLayout<Value>.size).map { UInt8(truncatingIfNeeded: value >> Value(8 * $0)) }
    }

    public mutating func add(_ key: String, type: UInt32, _ value: [UInt8]) {
        keys.append(Self.string(key) + Self.integer(type) + value)
    }

    public mutating func add(_ key: String, _ text: String) { add(key, type: 8, Self.string(text)) }
    public mutating func add(_ key: String, _ value: Int) {
        add(key, type: 4, Self.integer(UInt32(value)))
    }

    public mutating func add(_ key: String, _ value: Float) {
        add(key, type: 6, Self.integer(value.bitPattern))
    }

    public mutating func add(_ key: String, _ texts: [String]) {
        let all = texts.flatMap(Self.string)
        add(key, type: 9, Self.integer(UInt32(8)) + Self.integer(UInt64(texts.count)) + all)
    }

    /// Adds a tensor. `dimensions` are in GGUF order, innermost first.
    public mutating func addTensor(
        _ name: String, _ dimensions: [UInt64], type: UInt32, _ bytes: [UInt8],
        offset: UInt64? = nil
    ) {
        while data.count % alignment != 0 { data.append(0) }
        infos.append(
            Self.string(name) + Self.integer(UInt32(dimensions.count))
                + dimensions.flatMap { Self.integer($0) } + Self.integer(type)
                + Self.integer(offset ?? UInt64(data.count)))
        data += bytes
    }

    public mutating func addFloats(_ name: String, _ dimensions: [UInt64]) {
        let count = Int(dimensions.reduce(1, *))
        let values = (0..<count).map { Float($0 % 31) / 8 - 1 }
        addTensor(name, dimensions, type: 0, values.flatMap { Self.integer($0.bitPattern) })
    }

    public var bytes: [UInt8] {
        var bytes = Array("GGUF".utf8) + Self.integer(version)
        bytes += Self.integer(UInt64(infos.count)) + Self.integer(UInt64(keys.count))
        bytes += keys.flatMap { $0 } + infos.flatMap { $0 }
        while bytes.count % alignment != 0 { bytes.append(0) }
        return bytes + data
    }

    public func open() throws(CheckpointError) -> Checkpoint {
        try GGUF.open(NamedRegion(name: "made.gguf", region: Region(bytes)))
    }

    /// Returns a builder for a minimal one-layer Llama model.
    public static func llama(
        named architecture: String = "llama", contextLength: Int = 64
    ) -> GGUFBuilder {
        var builder = GGUFBuilder()
        builder.add("general.architecture", architecture)
        builder.add(architecture + ".block_count", 1)
        builder.add(architecture + ".context_length", contextLength)
        builder.add(architecture + ".embedding_length", 8)
        builder.add(architecture + ".feed_forward_length", 12)
        builder.add(architecture + ".attention.head_count", 2)
        builder.add(architecture + ".attention.head_count_kv", 1)
        builder.add(architecture + ".attention.layer_norm_rms_epsilon", Float(1e-5))
        builder.add("tokenizer.ggml.tokens", ["a", "b", "c", "d"])
        builder.addFloats("token_embd.weight", [8, 4])
        builder.addFloats("blk.0.attn_q.weight", [8, 8])
        builder.addFloats("blk.0.attn_k.weight", [8, 4])
        builder.addFloats("output_norm.weight", [8])
        return builder
    }
}

/// Returns the error that `body` throws, or nil if it succeeds.
public func failure<Value>(_ body: () throws(CheckpointError) -> Value) -> CheckpointError? {
    do throws(CheckpointError) {
        _ = try body()
        return nil
    } catch { return error }
}
