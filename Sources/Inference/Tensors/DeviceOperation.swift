/// An operation that a GPU applies to all tokens of a step. Each is bit-identical to the
/// corresponding CPU kernel.
public enum DeviceOperation: Sendable {
    /// Normalizes each head of `weight.count` elements with RMSNorm, or with LayerNorm if there is
    /// a bias.
    case norm(DeviceRows, to: DeviceRows, weight: FloatVector, bias: FloatVector?, epsilon: Float)
    /// A GPU operation that multiplies each token's activations by several weight matrices and
    /// concatenates the outputs.
    case multiply([PanelMatrix], DeviceRows, to: DeviceRows)
    case add(DeviceRows, to: DeviceRows)
    case addBias(FloatVector, to: DeviceRows)
    case scale(DeviceRows, by: Float)
    case activate(Activation, DeviceRows, times: DeviceRows?, to: DeviceRows)
    /// A GPU operation that applies RoPE. `angles` has the shape (token, pair, [cosine, sine]).
    case rotate(DeviceRows, headSize: Int, angles: [Float], style: RotaryStyle)
    case attend(DeviceAttention)
}

/// An operand of a GPU operation: a range of columns in an activation buffer with one row per
/// token.
public struct DeviceRows: Hashable, Sendable {
    /// The activation buffers on a GPU, named after their counterparts in the CPU forward pass.
    public enum Buffer: Int, CaseIterable, Sendable { case hidden, normed, wide, inner, branch }

    public let buffer: Buffer
    /// The row stride of a GPU activation buffer: the number of elements per token.
    public let stride: Int
    public private(set) var offset = 0
    public private(set) var width: Int

    public init(_ buffer: Buffer, width: Int) {
        (self.buffer, stride, self.width) = (buffer, width, width)
    }

    public func part(at offset: Int, width: Int) -> DeviceRows {
        precondition(offset >= 0 && width > 0 && offset + width <= self.width)
        var part = self
        (part.offset, part.width) = (self.offset + offset, width)
        return part
    }
}

/// An attention operation for a GPU, which appends keys and values to each request's KV cache and
/// then attends over that cache.
public struct DeviceAttention: Sendable {
    /// One request's tokens in a batched attention operation on the GPU. They follow the positions
    /// already in its KV cache.
    public struct Part: Sendable {
        public let rows: Range<Int>
        public let cache: CacheLayer

        /// Pairs a request's tokens with its KV cache for attention on the GPU. Traps unless key
        /// and value heads have the same size.
        public init(rows: Range<Int>, cache: CacheLayer) {
            precondition(cache.heads.keySize == cache.heads.valueSize)
            (self.rows, self.cache) = (rows, cache)
        }
    }

    public let queries: DeviceRows
    /// The new tokens' keys for all heads followed by their values, in the same GPU buffer as the
    /// queries.
    public let keysAndValues: DeviceRows
    public let results: DeviceRows
    public let rule: AttentionRule
    public let sinks: FloatVector?
    public let parts: [Part]

    /// Describes a causal attention operation for a GPU. Traps if the attention is bidirectional.
    public init(
        queries: DeviceRows, keysAndValues: DeviceRows, results: DeviceRows, rule: AttentionRule,
        sinks: FloatVector?, parts: [Part]
    ) {
        precondition(!rule.seesAll && queries.buffer == keysAndValues.buffer)
        (self.queries, self.keysAndValues, self.results) = (queries, keysAndValues, results)
        (self.rule, self.sinks, self.parts) = (rule, sinks, parts)
    }
}

/// A handle for a GPU's copy of one layer's keys and values. The KV cache in host memory is always
/// complete, so the prefix cache and migration need not know about GPUs.
public final class CacheMirror: Sendable {
    /// The number of leading positions for which the GPU's copy of a KV cache matches host memory.
    /// Only the thread that computes with the cache accesses it.
    nonisolated(unsafe) private var count = 0

    public var positionCount: Int {
        get { unsafe count }
        set { unsafe count = newValue }
    }
}
