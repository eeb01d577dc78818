public import Primitives
import Tensors

/// Why a request gets no room for its keys and values.
public struct KeyValueRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    public var neededByteCount: Int
    public var freeByteCount: Int

    public init(neededByteCount: Int, freeByteCount: Int) {
        self.neededByteCount = neededByteCount
        self.freeByteCount = freeByteCount
    }

    public var description: String {
        "the KV cache needs \(neededByteCount >> 20) MiB, and \(freeByteCount >> 20) MiB are free"
    }
}

/// The memory for the keys and values of all requests of a stage, counted in pages.
///
/// A request reserves pages as its positions come: most texts end long before they reach what they
/// may. Where the memory is short then, the caller decides whose request goes on. When a request
/// ends, its pages are freed, or kept for requests with the same prefix until their time is over or
/// the memory is needed.
public final class KeyValuePool {
    /// What a pool holds at a moment.
    public struct Figures: Hashable, Sendable {
        public var requestCount = 0
        /// Pages that exist.
        public var pageCount = 0
        /// Memory that those pages take.
        public var pageByteCount = 0
        /// Memory that requests have reserved, their pages included.
        public var promisedByteCount = 0
        /// Pages that other requests can find, and the memory of their outputs.
        public var knownPageCount = 0
        public var outputByteCount = 0
        /// Of those, pages that no request holds.
        public var keptPageCount = 0
        /// Copies of recurrent layers' states, and their memory.
        public var keptStateCount = 0
        public var keptStateByteCount = 0
        /// Rows that were taken from another request instead of being computed, so far.
        public var sharedRowCount: UInt64 = 0

        public init() {}
    }

    public let byteLimit: Int
    private var counted = Figures()
    private var prefixes = PrefixCache()
    /// Copies of recurrent layers' states; those first whose time is over first.
    private var keptStates: [KeptStates] = []

    /// - Parameter byteLimit: what all requests together can reserve.
    public init(byteLimit: Int) { self.byteLimit = byteLimit }

    public var figures: Figures {
        var figures = counted
        figures.knownPageCount = prefixes.count
        figures.outputByteCount = prefixes.outputByteCount
        figures.keptPageCount = prefixes.keptCount
        figures.keptStateCount = keptStates.count
        figures.keptStateByteCount = keptStateByteCount
        return figures
    }

    /// Memory that can still be reserved. Kept pages are freed where it is needed.
    public var freeByteCount: Int { byteLimit - counted.promisedByteCount }

    /// A request's memory, for up to `capacity` positions of `layers`. Throws where that is more
    /// than is free.
    ///
    /// - Parameter firstCount: reserves room for so many positions alone, and the others as they
    ///   come. Where other requests run, a part of the memory must be free beside it: what is taken
    ///   in to be sent away soon costs more than it brings.
    public func open(
        shape: ModelShape, layers: LayerRange, capacity: Int, firstCount: Int? = nil
    ) throws(KeyValueRefusal) -> RequestKVCache {
        // Layers of a valid shape, and a context that is limited: no overflow.
        func byteCount(_ positionCount: Int) -> Int {
            RequestKVCache.byteCount(shape: shape, layers: layers, positionCount: positionCount)
        }
        let (whole, first) = (byteCount(capacity), byteCount(firstCount ?? capacity))
        let share = counted.requestCount > 0 ? byteLimit / Limits.cacheShareDivisor : 0
        let needed = max(first, min(whole, share))
        guard needed <= freeByteCount else {
            throw KeyValueRefusal(neededByteCount: needed, freeByteCount: freeByteCount)
        }
        counted.requestCount += 1
        let isPromised = promise(first)
        precondition(isPromised, "no more than was free")
        return RequestKVCache(
            shape: shape, layers: layers, capacity: capacity, promisedByteCount: first, pool: self)
    }

    /// Reserves more for a request; false where that is more than is free.
    func promise(_ byteCount: Int) -> Bool {
        guard byteCount <= freeByteCount else { return false }
        counted.promisedByteCount += byteCount
        if !makeRoom(0) { prefixes.forgetOutputs() }
        return true
    }

    // MARK: kept pages

    /// When the next kept page is freed, or the next copy of states.
    public var nextForgetting: Instant? {
        guard let states = keptStates.first else { return prefixes.nextForgetting }
        return min(states.until, prefixes.nextForgetting ?? .never)
    }

    /// Frees the kept pages and states whose time is over.
    public func forget(at now: Instant) {
        while let next = nextForgetting, next <= now { forgetNext() }
    }

    /// Frees every kept page and all kept states, and will keep no page of those in use.
    public func forgetKept() {
        while forgetNext() {}
        prefixes.forgetKeeping()
    }

    /// Frees what is kept for the shortest time; false where nothing is.
    @discardableResult
    private func forgetNext() -> Bool {
        if let states = keptStates.first, states.until <= prefixes.nextForgetting ?? .never {
            keptStates.removeFirst()
            return true
        }
        guard prefixes.keptCount > 0 else { return false }
        forgetOldest()
        return true
    }

    private func forgetOldest() {
        var page = prefixes.forgetOldest()
        if let page { countFreedPage(page.byteCount) }
        KeyValuePage.release(&page)
    }

    /// Frees kept pages and states until so many bytes fit beside what is reserved and kept; false
    /// if they still don't.
    func makeRoom(_ byteCount: Int) -> Bool {
        func isRoom() -> Bool {
            prefixes.keptByteCount + keptStateByteCount + prefixes.outputByteCount + byteCount
                <= freeByteCount
        }
        while !isRoom(), forgetNext() {}
        return isRoom()
    }

    // MARK: kept states

    private var keptStateByteCount: Int { keptStates.reduce(0) { $0 + $1.byteCount } }

    /// Keeps a copy of states, in place of one for the same rows; the caller has made room for it.
    func keep(_ states: KeptStates) {
        keptStates.removeAll { $0.digests.last == states.digests.last }
        keptStates.append(states)
        if keptStates.count > Limits.keptStateCount { keptStates.removeFirst() }
    }

    /// Keeps a copy for longer, by the digest of its last row.
    func renewStates(_ key: Digest, until moment: Instant) {
        guard let place = keptStates.firstIndex(where: { $0.digests.last == key }) else { return }
        let states = keptStates.remove(at: place)
        states.until = moment
        keptStates.append(states)
    }

    /// States behind `place` rows, the last of which has this digest.
    func states(behind digest: Digest, at place: Int) -> KeptStates? {
        keptStates.last { $0.places.contains(place) && $0.follows(digest, at: place) }
    }

    /// Whether states are kept behind these rows, or behind some that follow them soon.
    ///
    /// - Parameter first: the position whose states the request has.
    func leadsToStates(_ digest: Digest, at place: Int, from first: Int) -> Bool {
        keptStates.contains {
            $0.follows(digest, at: place) && $0.places.lowerBound - first <= Limits.lateRowCount
        }
    }

    // MARK: sharing

    /// The page in which rows with this digest end, by its key.
    func pageKey(of digest: Digest) -> Digest? { prefixes.pageKey(of: digest) }

    /// The outputs of some rows of a page; nil unless those of all of them are kept.
    func output(
        of key: Digest, rows: Range<Int>, rowByteCount: Int
    ) -> ArraySlice<UInt8>? {
        prefixes.output(of: key, rows: rows, rowByteCount: rowByteCount)
    }

    func shared(rowCount: Int) { counted.sharedRowCount += UInt64(rowCount) }

    func retain(_ key: Digest) -> KeyValuePage? { prefixes.retain(key) }

    /// Lets other requests find a page. Where a page with the same rows is there already, that one
    /// is returned, retained for the caller.
    func publish(
        _ page: KeyValuePage, digests: [Digest], output: [UInt8]
    ) -> (key: Digest, page: KeyValuePage)? {
        guard let last = digests.last else { return nil }
        let output = makeRoom(output.count) ? output : []
        let key = prefixes.pageKey(of: last) ?? last
        guard let found = prefixes.retain(key) else {
            prefixes.add(page, digests: digests, output: output)
            return nil
        }
        if key == last { prefixes.extendOutput(of: key, to: output) }
        return (key, found)
    }

    /// Makes a page the caller's own, to be written to, if nobody else holds it and it has no more
    /// than `rowCount` rows.
    func takeOwnership(_ key: Digest, rowCount: Int) -> Bool {
        prefixes.takeOwnership(key, rowCount: rowCount)
    }

    /// One reference less, at the end of a request; true if the page is still in memory.
    func release(_ key: Digest, keptUntil: Instant?) -> Bool {
        let isKept = prefixes.release(key, keptUntil: keptUntil)
        while prefixes.keptCount > Limits.keptPageCount { forgetOldest() }
        return isKept
    }

    /// One reference less, of a request that continues with another page; true if this page is
    /// still in memory.
    func detach(_ key: Digest) -> Bool {
        let isKept = prefixes.detach(key)
        // The request was promised that memory, and takes it for its own page.
        _ = makeRoom(0)
        return isKept
    }

    func countPage(_ byteCount: Int) {
        counted.pageCount += 1
        counted.pageByteCount += byteCount
    }

    func countFreedPage(_ byteCount: Int) {
        counted.pageCount -= 1
        counted.pageByteCount -= byteCount
    }

    func close(promisedByteCount: Int) {
        counted.requestCount -= 1
        counted.promisedByteCount -= promisedByteCount
    }
}

// MARK: prefixes

/// Pages by the rows that they were computed from, so that a request with the same prefix need not
/// compute them again. Requests hold them by reference counts; pages without a reference are kept
/// for a while. All are full but the last one of a request that has ended.
///
/// A page's key is the digest of all rows of its request up to the page's end. It can be found by
/// the digest up to any of its rows, since a common prefix may end within the page.
struct PrefixCache {
    struct Page {
        var page: KeyValuePage
        /// By row: of all rows of the request up to that one.
        var digests: [Digest]
        /// Outputs of its last rows; empty if nobody wanted them, or once the memory was needed.
        var output: [UInt8]
        var referenceCount: Int
        /// Its place among the kept pages, and until when it is kept: also for a page that was
        /// found there and is in use again.
        var keeping: (number: UInt64, until: Instant)?
    }

    private var pages: [Digest: Page] = [:]
    /// By the digest up to a row: the page that the row is in.
    private var pageKeys: [Digest: Digest] = [:]
    /// Pages without a reference, in the order in which they are freed, and when.
    private var kept = OrderedTable<UInt64, (key: Digest, until: Instant)>()
    private var nextNumber: UInt64 = 0
    private(set) var outputByteCount = 0
    private(set) var keptByteCount = 0

    var count: Int { pages.count }
    var keptCount: Int { kept.count }
    /// When the next one is freed.
    var nextForgetting: Instant? { kept.values.first?.until }

    /// The page in which rows with this digest end.
    func pageKey(of digest: Digest) -> Digest? { pageKeys[digest] }

    /// The outputs of some rows of a page; nil unless those of all of them are kept.
    func output(
        of key: Digest, rows: Range<Int>, rowByteCount: Int
    ) -> ArraySlice<UInt8>? {
        guard let page = pages[key] else { return nil }
        guard !rows.isEmpty else { return [] }
        let end = page.output.count - (page.digests.count - rows.upperBound) * rowByteCount
        let start = end - rows.count * rowByteCount
        return start >= 0 ? page.output[start..<end] : nil
    }

    /// One reference more to a page.
    mutating func retain(_ key: Digest) -> KeyValuePage? {
        guard let page = pages[key] else { return nil }
        pages[key]?.referenceCount += 1
        if page.referenceCount == 0, let number = page.keeping?.number {
            kept[number] = nil
            keptByteCount -= page.page.byteCount
        }
        return page.page
    }

    /// A new page with one reference.
    mutating func add(_ page: KeyValuePage, digests: [Digest], output: [UInt8]) {
        guard let key = digests.last else { return }
        precondition(pages[key] == nil)
        pages[key] = Page(page: page, digests: digests, output: output, referenceCount: 1)
        // Replaces pages that begin with the same rows: this one is kept for longer.
        for digest in digests { pageKeys[digest] = key }
        outputByteCount += output.count
    }

    /// Gives a page to its only holder, who will write behind its last row: it can't be found any
    /// more. False if others hold it, or if it has more rows than `rowCount`.
    mutating func takeOwnership(_ key: Digest, rowCount: Int) -> Bool {
        guard let page = pages[key], page.referenceCount == 1, page.digests.count <= rowCount else {
            return false
        }
        remove(key)
        return true
    }

    /// Keeps more outputs of a page's rows than were there.
    mutating func extendOutput(of key: Digest, to output: [UInt8]) {
        guard let count = pages[key]?.output.count, count < output.count else { return }
        pages[key]?.output = output
        outputByteCount += output.count - count
    }

    /// One reference less, at the end of a request. True if the page is still in memory: others
    /// hold it, or it is kept until a moment.
    mutating func release(_ key: Digest, keptUntil: Instant?) -> Bool {
        guard let page = pages[key] else { return false }
        if let keptUntil {
            pages[key]?.keeping = (nextNumber, keptUntil)
            nextNumber += 1
        } else if page.referenceCount == 1 {
            pages[key]?.keeping = nil
        }
        return detach(key)
    }

    /// One reference less. True if the page is still in memory: others hold it, or it was kept
    /// before.
    mutating func detach(_ key: Digest) -> Bool {
        guard let page = pages[key] else { return false }
        pages[key]?.referenceCount -= 1
        if page.referenceCount > 1 { return true }
        guard let keeping = page.keeping else {
            remove(key)
            return false
        }
        kept[keeping.number] = (key, keeping.until)
        keptByteCount += page.page.byteCount
        return true
    }

    /// Removes, of the pages without a reference, the one whose time is over first.
    mutating func forgetOldest() -> KeyValuePage? {
        guard let number = kept.keys.first, let key = kept[number]?.key else { return nil }
        kept[number] = nil
        let page = pages[key]?.page
        keptByteCount -= page?.byteCount ?? 0
        remove(key)
        return page
    }

    /// Pages in use will be freed with their last reference, unless a request asks to keep them.
    mutating func forgetKeeping() {
        pages = pages.mapValues { page in
            var page = page
            if page.referenceCount > 0 { page.keeping = nil }
            return page
        }
    }

    /// Frees the outputs of all pages, but not the pages.
    mutating func forgetOutputs() {
        pages = pages.mapValues { page in
            var page = page
            page.output = []
            return page
        }
        outputByteCount = 0
    }

    private mutating func remove(_ key: Digest) {
        guard let page = pages.removeValue(forKey: key) else { return }
        for digest in page.digests where pageKeys[digest] == key { pageKeys[digest] = nil }
        outputByteCount -= page.output.count
    }
}
