/// One operation over all rows of a step, as a device gets it. Each has the bits of the function of
/// `Kernels` that does the same.
public enum DeviceOperation: Sendable {
    /// Each head of as many numbers as there are weights; a bias makes it a LayerNorm.
    case norm(DeviceRows, to: DeviceRows, weight: FloatVector, bias: FloatVector?, epsilon: Float)
    /// The outputs of the matrices lie side by side.
    case multiply([PanelMatrix], DeviceRows, to: DeviceRows)
    case add(DeviceRows, to: DeviceRows)
    case addBias(FloatVector, to: DeviceRows)
    case scale(DeviceRows, by: Float)
    case activate(Activation, DeviceRows, times: DeviceRows?, to: DeviceRows)
    /// `angles` are (row, pair, [cosine, sine]).
    case rotate(DeviceRows, headSize: Int, angles: [Float], style: RotaryStyle)
    case attend(DeviceAttention)
}

/// Some neighbouring numbers of each row, in one of a device's buffers.
public struct DeviceRows: Hashable, Sendable {
    /// Named as in a forward pass.
    public enum Buffer: Int, CaseIterable, Sendable { case hidden, normed, wide, inner, branch }

    public let buffer: Buffer
    /// Numbers of a whole row.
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

/// Keys and values go into their requests' caches, and each query attends to what it sees there.
public struct DeviceAttention: Sendable {
    /// The rows of one request, behind the positions that its cache holds.
    public struct Part: Sendable {
        public let rows: Range<Int>
        public let cache: CacheLayer

        /// Traps unless keys and values have one size.
        public init(rows: Range<Int>, cache: CacheLayer) {
            precondition(cache.heads.keySize == cache.heads.valueSize)
            (self.rows, self.cache) = (rows, cache)
        }
    }

    public let queries: DeviceRows
    /// In the queries' buffer: the keys of all heads, then their values.
    public let keysAndValues: DeviceRows
    public let results: DeviceRows
    public let rule: AttentionRule
    public let sinks: FloatVector?
    public let parts: [Part]

    /// Traps where positions see later ones.
    public init(
        queries: DeviceRows, keysAndValues: DeviceRows, results: DeviceRows, rule: AttentionRule,
        sinks: FloatVector?, parts: [Part]
    ) {
        precondition(!rule.seesAll && queries.buffer == keysAndValues.buffer)
        (self.queries, self.keysAndValues, self.results) = (queries, keysAndValues, results)
        (self.rule, self.sinks, self.parts) = (rule, sinks, parts)
    }
}

/// Stands for a device's copy of one layer's keys and values. The cache itself has them all, so
/// whatever shares, keeps or hands over a cache knows nothing of devices.
public final class CacheMirror: Sendable {
    /// The first so many positions of the copy are those of the cache. Only the thread that
    /// computes with the cache reads and writes it.
    nonisolated(unsafe) private var count = 0

    public var positionCount: Int {
        get { unsafe count }
        set { unsafe count = newValue }
    }
}
