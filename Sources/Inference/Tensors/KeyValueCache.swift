import CKernels

/// The keys and values of one request's positions so far, for some layers: a page table.
public struct KeyValueCache: ~Copyable {
    public let layout: KeyValueLayout
    /// Positions that the table has room for: whole pages.
    public let capacity: Int
    /// Positions held.
    public private(set) var count = 0
    public private(set) var pages: [KeyValuePage] = []
    /// The runs that this cache's own pages are cut from, the newest last.
    private var runs: [(firstPage: Int, run: KeyValueRun)] = []
    /// Where each page's numbers begin, for the kernels.
    private let tableMemory: OwnedMemory
    /// By layer; none until a device has asked.
    private var mirrors: [CacheMirror] = []

    /// A table for `capacity` positions at least, with no page in it.
    public init(_ layout: KeyValueLayout, capacity: Int) {
        precondition(capacity > 0)
        let pageCount = layout.pageCount(ofPositions: capacity)
        self.layout = layout
        self.capacity = pageCount * layout.pagePositionCount
        tableMemory = OwnedMemory(
            byteCount: pageCount * (unsafe MemoryLayout<bored_page>.stride))
        pages.reserveCapacity(pageCount)
    }

    // The memory holds an entry for each page that the capacity has room for.
    var table: UnsafeMutablePointer<bored_page> {
        unsafe tableMemory.base.assumingMemoryBound(to: bored_page.self)
    }

    /// Positions that the pages have room for.
    public var pagedCount: Int { pages.count * layout.pagePositionCount }

    /// Adds an empty page behind the others. Traps where the table is full.
    public mutating func addPage() { add(makePage(pages.count)) }

    /// Adds a page of another cache behind the others: both hold it now.
    public mutating func add(_ page: KeyValuePage) {
        precondition(pagedCount < capacity && page.run.layout == layout)
        pages.append(page)
        setTableEntry(pages.count - 1)
    }

    /// Puts another cache's page in the place of one.
    public mutating func replace(at index: Int, with page: KeyValuePage) {
        precondition(page.run.layout == layout)
        let run = pages[index].run
        pages[index] = page
        setTableEntry(index)
        run.discardReleased()
    }

    /// Replaces a page that other caches hold too by a copy of its own (copy on write).
    public mutating func copyPage(at index: Int) {
        let page = makePage(index)
        page.copy(pages[index])
        pages[index] = page
        setTableEntry(index)
    }

    /// Releases every page; memory of those that no other cache holds is returned to the system.
    public mutating func removeAll() {
        let held = pages.map(\.run)
        runs = []
        pages = []
        truncate(to: 0)
        for run in held where run.isHeld { run.discardReleased() }
    }

    /// A page of the run that its neighbours are in, unless another page has its place there.
    private mutating func makePage(_ index: Int) -> KeyValuePage {
        let slot = index % KeyValueLayout.runPageCount
        let firstPage = index - slot
        if let own = runs.last(where: { $0.firstPage == firstPage && $0.run.isFree(slot) }) {
            return own.run.page(slot)
        }
        let run = KeyValueRun(layout)
        runs.append((firstPage, run))
        return run.page(slot)
    }

    private func setTableEntry(_ index: Int) {
        unsafe table[index] = bored_page(
            run: UnsafePointer(pages[index].run.base), position: pages[index].firstPosition)
    }

    /// Writes `rowCount` positions of one layer behind those held; they are held once `advance` is
    /// called. Rows hold all heads that the layer keeps, keys already rotated. Traps where the
    /// pages have no room.
    public mutating func write(
        layer: Int, keys newKeys: borrowing FloatBuffer, keyLayout: RowLayout,
        values newValues: borrowing FloatBuffer, valueLayout: RowLayout, rowCount: Int,
        kernels: Kernels, pool: some ParallelFor = SerialFor()
    ) {
        let own = CacheLayer(layer, of: self, mirror: nil)
        let heads = own.heads
        keyLayout.check(
            rowCount: rowCount, width: heads.count * heads.keySize, within: newKeys.count)
        valueLayout.check(
            rowCount: rowCount, width: heads.count * heads.valueSize, within: newValues.count)
        // Sources checked above. Parts write other rows.
        nonisolated(unsafe) let keys = unsafe newKeys.base + keyLayout.offset
        nonisolated(unsafe) let values = unsafe newValues.base + valueLayout.offset
        pool.share(rowCount: rowCount, rowWork: heads.count * heads.keySize) { rows in
            for row in rows {
                unsafe own.write(
                    row: row, keys: keys + row * keyLayout.stride,
                    values: values + row * valueLayout.stride, level: kernels.level)
            }
        }
    }

    /// One layer for a device, until the cache changes.
    public mutating func mirroredLayer(_ layer: Int) -> CacheLayer {
        if mirrors.isEmpty { mirrors = layout.layers.map { _ in CacheMirror() } }
        return CacheLayer(layer, of: self, mirror: mirrors[layer])
    }

    /// Holds `rowCount` positions more, which every layer has written.
    public mutating func advance(by rowCount: Int) {
        precondition(rowCount >= 0 && rowCount <= pagedCount - count)
        count += rowCount
    }

    /// Forgets every position from `newCount` on; pages stay.
    public mutating func truncate(to newCount: Int) {
        precondition(newCount >= 0 && newCount <= count)
        count = newCount
        for mirror in mirrors { mirror.positionCount = min(mirror.positionCount, newCount) }
    }
}

/// A view of one layer's keys and values, which holds until its cache changes.
@safe public struct CacheLayer: Sendable {
    public let heads: CachedHeads
    /// Positions held, and those that the cache's table has room for.
    public let count: Int
    public let capacity: Int
    public let mirror: CacheMirror?
    nonisolated(unsafe) private let pages: UnsafePointer<bored_page>
    private let pagedCount: Int
    private let pageSize: Int
    private let runSize: Int
    /// In a run: where the layer begins, and from one head to the next.
    private let start: Int
    private let stride: Int

    fileprivate init(_ layer: Int, of cache: borrowing KeyValueCache, mirror: CacheMirror?) {
        let layout = cache.layout
        heads = layout.layers[layer]
        (count, capacity, pagedCount) = (cache.count, cache.capacity, cache.pagedCount)
        self.mirror = mirror
        unsafe pages = UnsafePointer(cache.table)
        (pageSize, runSize) = (layout.pagePositionCount, layout.runPositionCount)
        (start, stride) = (layout.start(ofLayer: layer), layout.stride(of: heads))
    }

    /// The run's memory from this layer on, and a position's place in it. Traps without a page.
    private func place(of position: Int) -> (run: UnsafePointer<UInt16>, position: Int) {
        precondition(position >= 0 && position < pagedCount)
        let page = unsafe pages[position / pageSize]
        return unsafe (page.run + start, page.position + position % pageSize)
    }

    /// Writes all heads of the position `row` behind those held.
    public func write(
        row: Int, keys: UnsafePointer<Float>, values: UnsafePointer<Float>, level: KernelLevel
    ) {
        let (run, position) = unsafe place(of: count + row)
        for head in 0..<heads.count {
            unsafe bored_cache_append(
                level.code, keys + head * heads.keySize, heads.keySize,
                values + head * heads.valueSize, heads.valueSize, position, runSize,
                UnsafeMutablePointer(mutating: run + head * stride))
        }
    }

    /// Every number of one position: the keys of all heads, then the values.
    public func visit(_ position: Int, _ body: (UnsafeMutablePointer<UInt16>) -> Void) {
        let width = PanelMatrix.panelWidth
        let (first, place) = unsafe place(of: position)
        let run = unsafe UnsafeMutablePointer(mutating: first)
        for head in 0..<heads.count {
            let keys = unsafe run + head * stride + place / width * width * heads.keySize
            for index in 0..<heads.keySize { unsafe body(keys + index * width + place % width) }
        }
        for head in 0..<heads.count {
            let values = unsafe run + head * stride + heads.keySize * runSize + place * width
            for index in 0..<heads.valueSize {
                unsafe body(values + index / width * width * runSize + index % width)
            }
        }
    }
}

// MARK: as bytes, for another stage

extension KeyValueCache {
    /// The keys and values of some positions held, little-endian: position after position, layer
    /// after layer, first the keys of all heads, then the values. The same whatever the pages.
    public func bytes(of positions: Range<Int>) -> [UInt8] {
        precondition(positions.lowerBound >= 0 && positions.upperBound <= count)
        return unsafe [UInt8](
            unsafeUninitializedCapacity: positions.count * layout.positionByteCount
        ) { target, written in
            var offset = 0
            for position in positions {
                unsafe visit(position) { number in
                    // As many numbers as the capacity was made for.
                    unsafe UnsafeMutableRawBufferPointer(target).storeBytes(
                        of: number.pointee.littleEndian, toByteOffset: offset, as: UInt16.self)
                    offset += 2
                }
            }
            written = offset
        }
    }

    /// Takes positions behind those held, as `bytes(of:)` gave them. False, and nothing changed,
    /// where the bytes are not whole positions or the pages have no room.
    public mutating func append(bytes: [UInt8]) -> Bool {
        let (rowCount, rest) = bytes.count.quotientAndRemainder(
            dividingBy: max(1, layout.positionByteCount))
        guard rest == 0, rowCount <= pagedCount - count else { return false }
        unsafe bytes.withUnsafeBytes { source in
            var offset = 0
            for position in count..<count + rowCount {
                unsafe visit(position) { number in
                    // As many numbers as were counted above.
                    unsafe number.pointee = UInt16(
                        littleEndian: source.loadUnaligned(
                            fromByteOffset: offset, as: UInt16.self))
                    offset += 2
                }
            }
        }
        count += rowCount
        return true
    }

    /// Every number of one position, in the order of its bytes.
    private func visit(_ position: Int, _ body: (UnsafeMutablePointer<UInt16>) -> Void) {
        for layer in layout.layers.indices {
            unsafe CacheLayer(layer, of: self, mirror: nil).visit(position, body)
        }
    }
}

// MARK: layout

/// The heads of keys and values that a layer keeps for each position.
public struct CachedHeads: Hashable, Sendable {
    public var count: Int
    /// Numbers of a key and of a value.
    public var keySize: Int
    public var valueSize: Int

    public init(count: Int, keySize: Int, valueSize: Int) {
        precondition(count >= 0 && keySize >= 0 && valueSize >= 0)
        precondition(count == 0 || keySize > 0 && valueSize > 0)
        self.count = count
        self.keySize = keySize
        self.valueSize = valueSize
    }

    /// What a layer has that keeps nothing: it has no attention, or reads another layer's cache.
    public static let none = CachedHeads(count: 0, keySize: 0, valueSize: 0)
}

/// How the keys and values of some layers lie in memory.
///
/// Memory is given out in pages of 32 positions, but neighbouring pages of one request are cut from
/// one run of 1,024 positions, in which a head's numbers of all its pages are contiguous. Attention
/// then reads long stretches, which processors prefetch by themselves, and is as fast as over one
/// contiguous cache. With pages allocated one by one it has half of that speed, and neither larger
/// pages, nor explicit prefetching, nor huge pages make up for it.
///
/// A run holds its positions of every layer, in Float16: layer after layer, head after head, keys
/// `[position / 32][keySize][32]`, then values `[valueSize / 32][position][32]`. Both are read as
/// panel matrices.
public struct KeyValueLayout: Hashable, Sendable {
    /// Positions of a page. Larger pages waste more memory at the end of each request; smaller ones
    /// interrupt the sums over values more often.
    public static let pagePositionCountDefault = 32
    /// Pages of a run. Longer runs are hardly faster.
    public static let runPageCount = 32

    public let layers: [CachedHeads]
    /// A multiple of 32.
    public let pagePositionCount: Int
    /// Numbers that a position takes in the layers before each one, and in all of them.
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

    /// Layers that are all alike.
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

    // In a run, in Float16 numbers: where a layer begins, and from one of its heads to the next.
    func start(ofLayer layer: Int) -> Int { starts[layer] * runPositionCount }
    func stride(of heads: CachedHeads) -> Int { heads.width * runPositionCount }

    var runByteCount: Int { 2 * start(ofLayer: layerCount) }
    /// Memory of one page.
    public var pageByteCount: Int { runByteCount / Self.runPageCount }
    /// One position's keys and values of all layers, with nothing between them.
    public var positionByteCount: Int {
        layers.reduce(0) { $0 + 2 * $1.count * ($1.keySize + $1.valueSize) }
    }

    public func pageCount(ofPositions count: Int) -> Int {
        (count + pagePositionCount - 1) / pagePositionCount
    }
}

extension CachedHeads {
    /// Numbers of a value, in whole panels.
    var paddedValueSize: Int {
        let width = PanelMatrix.panelWidth
        return (valueSize + width - 1) / width * width
    }

    /// Numbers that a position takes in one head.
    var width: Int { keySize + paddedValueSize }
}

// MARK: pages

/// Memory for the keys and values of some neighbouring positions: a part of a run.
///
/// Caches may share a page to read it; only a cache that is its one holder may write.
public final class KeyValuePage {
    let run: KeyValueRun
    private let slot: Int

    fileprivate init(_ run: KeyValueRun, slot: Int) {
        self.run = run
        self.slot = slot
    }

    deinit { run.leave(slot) }

    /// Where the page begins in its run.
    var firstPosition: Int { slot * run.layout.pagePositionCount }

    public var byteCount: Int { run.layout.pageByteCount }

    /// Drops a reference to a page; without another holder its memory goes back to the system.
    public static func release(_ page: inout KeyValuePage?) {
        guard let run = page?.run else { return }
        page = nil
        if run.isHeld { run.discardReleased() }
    }

    /// Takes the contents of another page of the same layout.
    func copy(_ other: KeyValuePage) {
        precondition(run.layout == other.run.layout)
        run.layout.forEachStretch { start, stride, count in
            // Inside both pages.
            unsafe (run.base + start + firstPosition * stride).update(
                from: other.run.base + start + other.firstPosition * stride, count: count)
        }
    }

    fileprivate func discard() {
        run.layout.forEachStretch { start, stride, count in
            // Inside this page.
            unsafe bored_discard(run.base + start + firstPosition * stride, 2 * count)
        }
    }
}

/// Address space that neighbouring pages of one request are cut from. Only pages that were written
/// take memory.
@safe final class KeyValueRun {
    let layout: KeyValueLayout
    private let memory: UnsafeMutableRawPointer
    /// By slot, as bits: pages that exist, and pages whose memory may have been touched.
    private var held: UInt32 = 0
    private var touched: UInt32 = 0

    init(_ layout: KeyValueLayout) {
        guard let memory = unsafe bored_reserve(max(1, layout.runByteCount)) else {
            fatalError("no room for \(layout.runByteCount) bytes of keys and values")
        }
        self.layout = layout
        unsafe self.memory = memory
    }

    deinit { unsafe bored_release(memory, max(1, layout.runByteCount)) }

    // As many halves as the layout says, for as long as the run lives.
    var base: UnsafeMutablePointer<UInt16> {
        unsafe memory.assumingMemoryBound(to: UInt16.self)
    }

    var isHeld: Bool { held != 0 }
    func isFree(_ slot: Int) -> Bool { held & 1 << slot == 0 }

    /// A page in a slot that is free.
    func page(_ slot: Int) -> KeyValuePage {
        precondition(slot < KeyValueLayout.runPageCount && isFree(slot))
        held |= 1 << slot
        touched |= 1 << slot
        return KeyValuePage(self, slot: slot)
    }

    fileprivate func leave(_ slot: Int) { held &= ~(1 << slot) }

    /// Returns the memory of released pages to the system while others of the run are in use.
    func discardReleased() {
        for slot in 0..<KeyValueLayout.runPageCount where touched & ~held & 1 << slot != 0 {
            page(slot).discard()
            touched &= ~(1 << slot)
        }
    }
}

extension KeyValueLayout {
    /// The contiguous parts of a page: in Float16 numbers, where such parts begin in a run, how far
    /// they go on with each position, and how many numbers a page has of them.
    fileprivate func forEachStretch(_ body: (_ start: Int, _ stride: Int, _ count: Int) -> Void) {
        let width = PanelMatrix.panelWidth
        for (layer, heads) in layers.enumerated() {
            for head in 0..<heads.count {
                let keys = start(ofLayer: layer) + head * stride(of: heads)
                body(keys, heads.keySize, pagePositionCount * heads.keySize)
                for first in Swift.stride(from: 0, to: heads.valueSize, by: width) {
                    let values = keys + (heads.keySize + first) * runPositionCount
                    body(values, width, pagePositionCount * width)
                }
            }
        }
    }
}
