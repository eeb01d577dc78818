import CKernels
public import Primitives

/// The KV heads that a layer caches for each position.
public struct CachedHeads: Hashable, Sendable {
    public var count: Int
    /// The dimensions of a key head and of a value head in the KV cache.
    public var keySize: Int
    public var valueSize: Int
    public private(set) var format: CacheFormat
    /// The number of consecutive positions that share one row, a divisor of 32.
    public private(set) var period = 1

    public init(count: Int, keySize: Int, valueSize: Int, format: CacheFormat = .f16) {
        precondition(count >= 0 && keySize >= 0 && valueSize >= 0)
        precondition(count == 0 || valueSize > 0)
        self.count = count
        self.keySize = keySize
        self.valueSize = valueSize
        self.format = format
    }

    /// Heads that are stored as rows: one vector per position, in the layout of values. Unlike
    /// keys, scattered rows can be read without their neighbors, as sparse attention needs.
    ///
    /// - Parameter groupSize: only the last of every so many positions has a vector.
    public static func rows(count: Int = 1, size: Int, groupSize: Int = 1) -> CachedHeads {
        var heads = CachedHeads(count: count, keySize: 0, valueSize: size)
        heads.period = min(PanelMatrix.panelWidth, 1 << groupSize.trailingZeroBitCount)
        return heads
    }

    /// No KV heads, for a layer that has no attention or reads another layer's KV cache.
    public static let none = CachedHeads(count: 0, keySize: 0, valueSize: 0)
}

/// The memory layout of the KV cache for a range of layers.
///
/// Memory is allocated in pages of 32 positions, but a request's consecutive pages are carved from
/// one run of 1,024 positions, within which each head's data is contiguous. Attention therefore
/// reads long ranges that the CPU prefetches automatically, and is as fast as with a contiguous
/// cache. Individually allocated pages halve that speed, and larger pages, explicit prefetching and
/// huge pages all fail to recover it.
///
/// A run stores its positions for every layer in Float16, ordered by layer and then by head: keys
/// as `[position / 32][keySize][32]`, then values as `[valueSize / 32][position][32]`. Both are
/// read as panel matrices. `quantized_cache.h` describes the heads of an 8-bit cache.
public struct KeyValueLayout: Hashable, Sendable {
    /// The default number of token positions per KV cache page. Larger pages waste more memory at
    /// the end of each request, and smaller ones interrupt attention's sum over values more often.
    public static let pagePositionCountDefault = 32
    /// The number of KV cache pages that are carved from one contiguous address range. Longer
    /// ranges make attention barely faster.
    public static let runPageCount = 32

    public let layers: [CachedHeads]
    /// The number of token positions per KV cache page, a multiple of 32.
    public let pagePositionCount: Int
    /// The prefix sums of the KV cache elements that each layer stores per position, ending with
    /// the total. They give each layer's offset.
    private let starts: [Int]

    public init(
        layers: [CachedHeads], pagePositionCount: Int = Self.pagePositionCountDefault
    ) {
        precondition(pagePositionCount > 0 && pagePositionCount % PanelMatrix.panelWidth == 0)
        self.layers = layers
        self.pagePositionCount = pagePositionCount
        var starts = [0]
        for heads in layers { starts.append(starts[starts.count - 1] + heads.count * heads.width) }
        self.starts = starts
    }

    /// Creates a KV cache layout in which all layers have the same number and size of heads.
    public init(
        layerCount: Int, headCount: Int, headSize: Int,
        pagePositionCount: Int = Self.pagePositionCountDefault
    ) {
        let heads = CachedHeads(count: headCount, keySize: headSize, valueSize: headSize)
        self.init(
            layers: Array(repeating: heads, count: layerCount),
            pagePositionCount: pagePositionCount)
    }

    public var layerCount: Int { layers.count }
    var runPositionCount: Int { Self.runPageCount * pagePositionCount }

    // A layer's offset within a run and the stride between its heads, in Float16 elements.
    func start(ofLayer layer: Int) -> Int { starts[layer] * runPositionCount }
    func stride(of heads: CachedHeads) -> Int { heads.width * runPositionCount }

    var runByteCount: Int { 2 * start(ofLayer: layerCount) }
    /// The size of one KV cache page across all layers, in bytes.
    public var pageByteCount: Int { runByteCount / Self.runPageCount }
    /// The size of one position's keys and values across all layers, without padding.
    public var positionByteCount: Int { layers.reduce(0) { $0 + $1.positionByteCount } }

    public func positionByteCount(of some: [Int]) -> Int {
        some.reduce(0) { $0 + layers[$1].positionByteCount }
    }

    public func pageCount(ofPositions count: Int) -> Int {
        (count + pagePositionCount - 1) / pagePositionCount
    }
}

extension CachedHeads {
    /// The number of blocks of 32 dimensions in a key and in a value. The last may be padded.
    private var keyBlockCount: Int { (keySize + 31) / 32 }
    fileprivate var valueBlockCount: Int { (valueSize + 31) / 32 }

    /// The 16-bit elements that one position occupies in the parts of a head: the key, the value's
    /// scale, and each block of the value.
    fileprivate var partWidths: (key: Int, scale: Int, valueBlock: Int) {
        guard format == .q8 else { return (keySize, 0, PanelMatrix.panelWidth / period) }
        return (keyBlockCount * Int(BORED_KEY_BLOCK), 1, Int(BORED_VALUE_BLOCK))
    }

    /// The 16-bit elements that one position occupies in one head.
    var width: Int { partWidths.key + partWidths.scale + valueBlockCount * partWidths.valueBlock }

    /// The serialized size of one position in all heads.
    var positionByteCount: Int {
        let size = keySize + valueSize
        return count * (format == .q8 ? size + 2 * (keyBlockCount + 1) : 2 * size)
    }
}

extension KeyValueLayout {
    /// Visits each contiguous segment of a KV cache page. All arguments are in Float16 elements:
    /// the segment's base offset in the page's address range, its stride per position, and its
    /// length per page.
    func forEachStretch(_ body: (_ start: Int, _ stride: Int, _ count: Int) -> Void) {
        var start = 0
        func visit(_ width: Int) {
            if width > 0 { body(start, width, pagePositionCount * width) }
            start += width * runPositionCount
        }
        for heads in layers {
            for _ in 0..<heads.count {
                visit(heads.partWidths.key)
                visit(heads.partWidths.scale)
                for _ in 0..<heads.valueBlockCount { visit(heads.partWidths.valueBlock) }
            }
        }
    }
}
