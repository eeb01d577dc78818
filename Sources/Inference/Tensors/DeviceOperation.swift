/// An operation that a device applies to all tokens of a step. Each is bit-identical to the
/// corresponding `Kernels` function.
public enum DeviceOperation: Sendable {
    /// Normalizes each head of `weight.count` elements with RMSNorm, or with LayerNorm if there is
    /// a bias.
    case norm(DeviceRows, to: DeviceRows, weight: FloatVector, bias: FloatVector?, epsilon: Float)
    /// Multiplies by each matrix and concatenates the outputs.
    case multiply([PanelMatrix], DeviceRows, to: DeviceRows)
    case add(DeviceRows, to: DeviceRows)
    case addBias(FloatVector, to: DeviceRows)
    case scale(DeviceRows, by: Float)
    case activate(Activation, DeviceRows, times: DeviceRows?, to: DeviceRows)
    /// `angles` are (row, pair, [cosine, sine]).
    case rotate(DeviceRows, headSize: Int, angles: [Float], style: RotaryStyle)
    case attend(DeviceAttention)
}

/// A contiguous range of columns in one of a device's buffers.
public struct DeviceRows: Hashable, Sendable {
    /// The device's buffers, named after their counterparts in the CPU forward pass.
    public enum Buffer: Int, CaseIterable, Sendable { case hidden, normed, wide, inner, branch }

    public let buffer: Buffer
    /// The number of elements in a whole row.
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

/// An attention operation for a device, which appends keys and values to each request's KV cache
/// and then attends over that cache.
public struct DeviceAttention: Sendable {
    /// One request's tokens, which follow the positions already in its cache.
    public struct Part: Sendable {
        public let rows: Range<Int>
        public let cache: CacheLayer

        /// Traps unless keys and values have the same size.
        public init(rows: Range<Int>, cache: CacheLayer) {
            precondition(cache.heads.keySize == cache.heads.valueSize)
            (self.rows, self.cache) = (rows, cache)
        }
    }

    public let queries: DeviceRows
    /// The keys of all heads followed by their values, in the same buffer as the queries.
    public let keysAndValues: DeviceRows
    public let results: DeviceRows
    public let rule: AttentionRule
    public let sinks: FloatVector?
    public let parts: [Part]

    /// Traps if the attention is bidirectional.
    public init(
        queries: DeviceRows, keysAndValues: DeviceRows, results: DeviceRows, rule: AttentionRule,
        sinks: FloatVector?, parts: [Part]
    ) {
        precondition(!rule.seesAll && queries.buffer == keysAndValues.buffer)
        (self.queries, self.keysAndValues, self.results) = (queries, keysAndValues, results)
        (self.rule, self.sinks, self.parts) = (rule, sinks, parts)
    }
}

/// A handle for a device's copy of one layer's keys and values. The host cache is always complete,
/// so prefix sharing, retention and migration need not know about devices.
public final class CacheMirror: Sendable {
    /// The number of leading positions for which the copy matches the host cache. Only the thread
    /// that computes with the cache accesses it.
    nonisolated(unsafe) private var count = 0

    public var positionCount: Int {
        get { unsafe count }
        set { unsafe count = newValue }
    }
}
