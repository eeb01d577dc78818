import CKernels
public import Primitives

/// One request's paged KV cache for a range of layers, with the page table that the kernels read.
public struct KeyValueCache: ~Copyable {
    public let layout: KeyValueLayout
    /// The number of token positions that a KV cache's page table can hold, a multiple of the page
    /// size.
    public let capacity: Int
    /// The number of token positions whose keys and values are cached.
    public private(set) var count = 0
    public private(set) var pages: [KeyValuePage] = []
    /// The contiguous address ranges that this KV cache allocates its own pages from, newest last.
    private var runs: [(firstPage: Int, run: KeyValueRun)] = []
    /// The KV cache's page table, which gives the attention kernels each page's address.
    private let tableMemory: OwnedMemory
    /// A handle for the GPU's copy of each layer's keys and values. Empty until a GPU first uses
    /// the KV cache.
    private var mirrors: [CacheMirror] = []

    /// Creates an empty KV cache whose page table covers at least `capacity` positions.
    public init(_ layout: KeyValueLayout, capacity: Int) {
        precondition(capacity > 0)
        let pageCount = layout.pageCount(ofPositions: capacity)
        self.layout = layout
        self.capacity = pageCount * layout.pagePositionCount
        tableMemory = OwnedMemory(
            byteCount: pageCount * (unsafe MemoryLayout<bored_page>.stride))
        pages.reserveCapacity(pageCount)
    }

    // The memory holds one entry for each page of the capacity.
    var table: UnsafeMutablePointer<bored_page> {
        unsafe tableMemory.base.assumingMemoryBound(to: bored_page.self)
    }

    /// The number of token positions that fit in the KV cache's allocated pages.
    public var pagedCount: Int { pages.count * layout.pagePositionCount }

    /// Appends an empty page to the KV cache. Traps if the page table is full.
    public mutating func addPage() { add(makePage(pages.count)) }

    /// Appends a page from another request's KV cache, which both caches then share.
    public mutating func add(_ page: KeyValuePage) {
        precondition(pagedCount < capacity && page.run.layout == layout)
        pages.append(page)
        setTableEntry(pages.count - 1)
    }

    /// Replaces the KV page at `index` with a shared page from another request's cache.
    public mutating func replace(at index: Int, with page: KeyValuePage) {
        precondition(page.run.layout == layout)
        let run = pages[index].run
        pages[index] = page
        setTableEntry(index)
        run.discardReleased()
    }

    /// Replaces a shared KV cache page with a private copy (copy on write).
    public mutating func copyPage(at index: Int) {
        let page = makePage(index)
        page.copy(pages[index])
        pages[index] = page
        setTableEntry(index)
    }

    /// Releases every page of the KV cache, and returns the memory of unshared pages to the system.
    public mutating func removeAll() {
        let held = pages.map(\.run)
        runs = []
        pages = []
        truncate(to: 0)
        for run in held where run.isHeld { run.discardReleased() }
    }

    /// Allocates a KV cache page in the same contiguous address range as its neighbors, or in a new
    /// range if its slot there is taken.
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

    /// Writes one layer's keys and values for `rowCount` new positions, which `advance` then
    /// commits. Each row holds all of the layer's KV heads, with RoPE already applied to the keys.
    /// Traps if the allocated pages are too small.
    ///
    /// - Parameter firstRow: the number of new positions before the first one to write.
    public mutating func write(
        layer: Int, keys newKeys: borrowing FloatBuffer, keyLayout: RowLayout,
        values newValues: borrowing FloatBuffer, valueLayout: RowLayout, firstRow: Int = 0,
        rowCount: Int, kernels: Kernels, pool: some ParallelFor = SerialFor()
    ) {
        let own = CacheLayer(layer, of: self, mirror: nil)
        let heads = own.heads
        keyLayout.check(
            rowCount: rowCount, width: heads.count * heads.keySize, within: newKeys.count)
        valueLayout.check(
            rowCount: rowCount, width: heads.count * heads.valueSize, within: newValues.count)
        // The sources were checked above, and parts write disjoint rows.
        nonisolated(unsafe) let keys = unsafe newKeys.base + keyLayout.offset
        nonisolated(unsafe) let values = unsafe newValues.base + valueLayout.offset
        // The keys of 32 positions share their cache lines, so threads divide the heads first.
        // Even a single key touches a line for each of its elements.
        let keyWork = heads.keySize * max(1, 64 / max(1, rowCount))
        pool.share(rowCount: heads.count * rowCount, rowWork: max(keyWork, heads.valueSize)) {
            $0.forEachRow(width: rowCount) { head, rows in
                for row in rows {
                    unsafe own.write(
                        row: firstRow + row, heads: head..<head + 1,
                        keys: keys + row * keyLayout.stride,
                        values: values + row * valueLayout.stride, level: kernels.level)
                }
            }
        }
    }

    /// Writes new positions of a layer that is stored as rows, like the other `write`.
    public mutating func write(
        layer: Int, rows: borrowing FloatBuffer, _ layout: RowLayout, firstRow: Int = 0,
        rowCount: Int, kernels: Kernels, pool: some ParallelFor = SerialFor()
    ) {
        precondition(self.layout.layers[layer].keySize == 0)
        write(
            layer: layer, keys: rows, keyLayout: layout, values: rows, valueLayout: layout,
            firstRow: firstRow, rowCount: rowCount, kernels: kernels, pool: pool)
    }

    /// Returns a view of one layer's keys and values, valid until the KV cache's pages change.
    public func layer(_ layer: Int) -> CacheLayer { CacheLayer(layer, of: self, mirror: nil) }

    /// Returns a view of one layer's keys and values for a GPU, valid until the KV cache changes.
    public mutating func mirroredLayer(_ layer: Int) -> CacheLayer {
        if mirrors.isEmpty { mirrors = layout.layers.map { _ in CacheMirror() } }
        return CacheLayer(layer, of: self, mirror: mirrors[layer])
    }

    /// Commits `rowCount` more positions to the KV cache. Every layer must have written them.
    public mutating func advance(by rowCount: Int) {
        precondition(rowCount >= 0 && rowCount <= pagedCount - count)
        count += rowCount
    }

    /// Drops the KV cache's positions from `newCount` on, but keeps its pages allocated.
    public mutating func truncate(to newCount: Int) {
        precondition(newCount >= 0 && newCount <= count)
        count = newCount
        for mirror in mirrors { mirror.positionCount = min(mirror.positionCount, newCount) }
    }
}

/// A view of one layer's keys and values, valid until its cache changes.
@safe public struct CacheLayer: Sendable {
    public let heads: CachedHeads
    /// The number of token positions in a layer's KV cache, and the most that its page table can
    /// hold.
    public let count: Int
    public let capacity: Int
    public let mirror: CacheMirror?
    nonisolated(unsafe) let pages: UnsafePointer<bored_page>
    let pagedCount: Int
    let pageSize: Int
    let runSize: Int
    /// The offset of a layer's keys and values within each contiguous range of KV cache pages, and
    /// the stride between its heads.
    let start: Int
    let stride: Int

    fileprivate init(_ layer: Int, of cache: borrowing KeyValueCache, mirror: CacheMirror?) {
        let layout = cache.layout
        heads = layout.layers[layer]
        (count, capacity, pagedCount) = (cache.count, cache.capacity, cache.pagedCount)
        self.mirror = mirror
        unsafe pages = UnsafePointer(cache.table)
        (pageSize, runSize) = (layout.pagePositionCount, layout.runPositionCount)
        (start, stride) = (layout.start(ofLayer: layer), layout.stride(of: heads))
    }

    /// Locates a token position in a layer's KV cache. Returns the layer's base address in the
    /// contiguous range of pages that holds the position, and its index there. Traps if the
    /// position has no page.
    func place(of position: Int) -> (run: UnsafePointer<UInt16>, position: Int) {
        precondition(position >= 0 && position < pagedCount)
        let page = unsafe pages[position / pageSize]
        return unsafe (page.run + start, page.position + position % pageSize)
    }

    /// Writes one new token's keys and values to a layer's KV cache, `row` positions past the
    /// committed ones.
    ///
    /// - Parameter some: the heads to write, or nil for all.
    public func write(
        row: Int, heads some: Range<Int>? = nil, keys: UnsafePointer<Float>,
        values: UnsafePointer<Float>, level: KernelLevel
    ) {
        let (run, position) = unsafe place(of: count + row)
        for head in some ?? 0..<heads.count {
            let (key, value) = unsafe (keys + head * heads.keySize, values + head * heads.valueSize)
            if heads.format == .q8 {
                var place = unsafe quantizedPlace(count + row, head: head)
                unsafe bored_quantized_append(level.code, &place, key, value)
            } else {
                unsafe bored_cache_append(
                    level.code, key, heads.keySize, value, heads.valueSize, position / heads.period,
                    runSize / heads.period, UnsafeMutablePointer(mutating: run + head * stride))
            }
        }
    }

    func quantizedPlace(_ position: Int, head: Int) -> bored_quantized_place {
        let (run, place) = unsafe place(of: position)
        return unsafe bored_quantized_place(
            head: UnsafeMutablePointer(mutating: run + head * stride), position: place,
            run_size: runSize, key_size: heads.keySize, value_size: heads.valueSize)
    }

    /// Visits every element of one position in a layer's Float16 cache: the keys of all heads, then
    /// the values.
    public func visit(_ position: Int, _ body: (UnsafeMutablePointer<UInt16>) -> Void) {
        for head in 0..<heads.count { unsafe visitKey(position, head: head, body) }
        for head in 0..<heads.count { unsafe visitValue(position, head: head, body) }
    }

    @inline(__always)
    func visitKey(_ position: Int, head: Int, _ body: (UnsafeMutablePointer<UInt16>) -> Void) {
        let (width, size) = (PanelMatrix.panelWidth, heads.keySize)
        let (start, row) = unsafe float16Place(position, head: head)
        let keys = unsafe start + row / width * width * size + row % width
        for index in 0..<size { unsafe body(keys + index * width) }
    }

    @inline(__always)
    func visitValue(_ position: Int, head: Int, _ body: (UnsafeMutablePointer<UInt16>) -> Void) {
        let (width, size) = (PanelMatrix.panelWidth, heads.valueSize)
        let runSize = runSize / heads.period
        let (start, row) = unsafe float16Place(position, head: head)
        for first in Swift.stride(from: 0, to: size, by: width) {
            let values = unsafe start + (heads.keySize + first) * runSize + row * width
            for index in 0..<min(width, size - first) { unsafe body(values + index) }
        }
    }

    private func float16Place(_ position: Int, head: Int)
        -> (start: UnsafeMutablePointer<UInt16>, row: Int)
    {
        precondition(heads.format == .f16)
        let (run, place) = unsafe place(of: position)
        return unsafe (UnsafeMutablePointer(mutating: run + head * stride), place / heads.period)
    }
}

// MARK: pages

/// A page of the KV cache, which holds consecutive token positions in a slice of a larger
/// contiguous address range.
///
/// Several caches may share a page for reading, but only a sole owner may write to it.
public final class KeyValuePage {
    let run: KeyValueRun
    private let slot: Int

    fileprivate init(_ run: KeyValueRun, slot: Int) {
        self.run = run
        self.slot = slot
    }

    deinit { run.leave(slot) }

    /// The index of a KV cache page's first position within the address range it was carved from.
    var firstPosition: Int { slot * run.layout.pagePositionCount }

    public var byteCount: Int { run.layout.pageByteCount }

    /// Drops a reference to a KV cache page, and returns its memory to the system if that was the
    /// last one.
    public static func release(_ page: inout KeyValuePage?) {
        guard let run = page?.run else { return }
        page = nil
        if run.isHeld { run.discardReleased() }
    }

    /// Copies the keys and values of another KV cache page with the same layout.
    func copy(_ other: KeyValuePage) {
        precondition(run.layout == other.run.layout)
        run.layout.forEachStretch { start, stride, count in
            // In bounds for both pages.
            unsafe (run.base + start + firstPosition * stride).update(
                from: other.run.base + start + other.firstPosition * stride, count: count)
        }
    }
}

/// A reserved address range that a request's consecutive KV cache pages are carved from. Only pages
/// that have been written use physical memory.
@safe final class KeyValueRun {
    let layout: KeyValueLayout
    private let memory: UnsafeMutableRawPointer
    /// Bit masks over the page slots of a KV cache address range: those that hold a live page, and
    /// those that may have physical memory behind them.
    private var held: UInt32 = 0
    private var touched: UInt32 = 0

    init(_ layout: KeyValueLayout) {
        guard let memory = unsafe bored_reserve(max(1, layout.runByteCount)) else {
            fatalError("cannot reserve \(layout.runByteCount) bytes for the KV cache")
        }
        self.layout = layout
        unsafe self.memory = memory
    }

    deinit { unsafe bored_release(memory, max(1, layout.runByteCount)) }

    // Valid for `layout.runByteCount` bytes while the run lives.
    var base: UnsafeMutablePointer<UInt16> {
        unsafe memory.assumingMemoryBound(to: UInt16.self)
    }

    var isHeld: Bool { held != 0 }
    func isFree(_ slot: Int) -> Bool { held & 1 << slot == 0 }

    /// Allocates a KV cache page in a free slot of this reserved address range.
    func page(_ slot: Int) -> KeyValuePage {
        precondition(slot < KeyValueLayout.runPageCount && isFree(slot))
        held |= 1 << slot
        touched |= 1 << slot
        return KeyValuePage(self, slot: slot)
    }

    fileprivate func leave(_ slot: Int) { held &= ~(1 << slot) }

    /// Returns the physical memory of released KV cache pages to the system, while other pages in
    /// the same address range are still in use.
    ///
    /// Adjacent free slots go together. The system takes back only whole pages of its own, which
    /// have up to 64 KiB on ARM, and one slot's segments can be as short as 2 KiB.
    func discardReleased() {
        guard touched & ~held != 0 else { return }
        for slots in (0..<KeyValueLayout.runPageCount).split(whereSeparator: { !isFree($0) })
        where slots.contains(where: { touched & 1 << $0 != 0 }) {
            layout.forEachStretch { start, _, count in
                // In bounds for these slots.
                unsafe bored_discard(
                    base + start + slots.lowerBound * count, 2 * slots.count * count)
            }
        }
        touched = held
    }
}
