public import Primitives
import Tensors

/// The error thrown when a stage's KV cache pool has too little free memory for a request.
public struct KeyValueRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    public var neededByteCount: Int
    public var freeByteCount: Int

    public init(neededByteCount: Int, freeByteCount: Int) {
        self.neededByteCount = neededByteCount
        self.freeByteCount = freeByteCount
    }

    public var description: String {
        "the KV cache needs \(neededByteCount >> 20) MiB, but \(freeByteCount >> 20) MiB are free"
    }
}

/// A paged allocator for the KV caches of all requests on a stage.
///
/// A request reserves pages as it grows, because most sequences end well short of their maximum
/// length. If memory runs out, the caller decides which request continues. When a request ends, its
/// pages are either freed or retained in the prefix cache until they expire or the memory is
/// needed.
public final class KeyValuePool {
    /// A snapshot of the KV cache pool's usage: its requests, pages and prefix cache.
    public struct Figures: Hashable, Sendable {
        public var requestCount = 0
        /// The number of allocated KV cache pages.
        public var pageCount = 0
        /// The memory used by allocated KV cache pages, in bytes.
        public var pageByteCount = 0
        /// The KV cache memory that requests have reserved, including their allocated pages.
        public var promisedByteCount = 0
        /// The number of pages in the prefix cache, and the memory used by the output activations
        /// that are cached with them.
        public var knownPageCount = 0
        public var outputByteCount = 0
        /// The number of prefix cache pages that no request references.
        public var keptPageCount = 0
        /// The number of recurrent state snapshots in the prefix cache, and the memory they use.
        public var keptStateCount = 0
        public var keptStateByteCount = 0
        /// The total number of tokens served from the prefix cache instead of being computed.
        public var sharedRowCount: UInt64 = 0

        public init() {}
    }

    /// Lowering the limit evicts cached pages. Running requests keep theirs, but can't grow.
    public var byteLimit: Int {
        didSet { if !makeRoom(0) { prefixes.forgetOutputs() } }
    }
    private var counted = Figures()
    private var prefixes = PrefixCache()
    /// The prefix cache's snapshots of recurrent layer state, ordered by expiry, earliest first.
    private var keptStates: [KeptStates] = []

    /// Creates an empty KV cache pool from which requests can reserve `byteLimit` bytes in total.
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

    /// The KV cache memory that requests can still reserve. Unreferenced pages in the prefix cache
    /// count as free, because they are evicted on demand.
    public var freeByteCount: Int { max(0, byteLimit - counted.promisedByteCount) }

    /// Creates a request's KV cache for up to `capacity` positions of `layers`. Throws if there is
    /// not enough free memory.
    ///
    /// - Parameter firstCount: reserves only this many positions up front, and the rest on demand.
    ///   If other requests are running, some headroom must also be free, because admitting a
    ///   request only to evict it soon afterward wastes work.
    public func open(
        shape: ModelShape, layers: LayerRange, capacity: Int, firstCount: Int? = nil,
        precision: Precision = .full
    ) throws(KeyValueRefusal) -> RequestKVCache {
        // Cannot overflow: the shape is valid and the context length is bounded.
        func byteCount(_ positionCount: Int) -> Int {
            RequestKVCache.byteCount(
                shape: shape, layers: layers, positionCount: positionCount, format: precision.cache)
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
            shape: shape, layers: layers, capacity: capacity, precision: precision,
            promisedByteCount: first, pool: self)
    }

    /// Reserves more KV cache memory for a running request. Returns false if not enough is free.
    func promise(_ byteCount: Int) -> Bool {
        guard byteCount <= freeByteCount else { return false }
        counted.promisedByteCount += byteCount
        if !makeRoom(0) { prefixes.forgetOutputs() }
        return true
    }

    // MARK: cached pages

    /// The time at which the prefix cache's next page or recurrent state snapshot expires.
    public var nextForgetting: Instant? {
        guard let states = keptStates.first else { return prefixes.nextForgetting }
        return min(states.until, prefixes.nextForgetting ?? .never)
    }

    /// Frees the prefix cache's expired pages and recurrent state snapshots.
    public func forget(at now: Instant) {
        while let next = nextForgetting, next <= now { forgetNext() }
    }

    /// Empties the prefix cache: frees its unreferenced pages and recurrent state snapshots, and
    /// marks pages that requests still use to be freed when those requests end.
    public func forgetKept() {
        while forgetNext() {}
        prefixes.forgetKeeping()
    }

    /// Evicts the prefix cache's page or recurrent state snapshot that expires first. Returns false
    /// if there is none.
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

    /// Evicts pages and recurrent state snapshots from the prefix cache until `byteCount` more
    /// bytes fit in the KV cache pool. Returns false if they still don't fit once everything is
    /// evicted.
    func makeRoom(_ byteCount: Int) -> Bool {
        func isRoom() -> Bool {
            prefixes.keptByteCount + keptStateByteCount + prefixes.outputByteCount + byteCount
                <= freeByteCount
        }
        while !isRoom(), forgetNext() {}
        return isRoom()
    }

    // MARK: state snapshots

    private var keptStateByteCount: Int { keptStates.reduce(0) { $0 + $1.byteCount } }

    /// Stores a recurrent state snapshot in the prefix cache, replacing any snapshot of the same
    /// token prefix. The caller must have freed enough memory for it.
    func keep(_ states: KeptStates) {
        keptStates.removeAll { $0.digests.last == states.digests.last }
        keptStates.append(states)
        if keptStates.count > Limits.keptStateCount { keptStates.removeFirst() }
    }

    /// Postpones the expiry of the recurrent state snapshot whose token sequence hashes to `key`.
    func renewStates(_ key: Digest, until moment: Instant) {
        guard let place = keptStates.firstIndex(where: { $0.digests.last == key }) else { return }
        let states = keptStates.remove(at: place)
        states.until = moment
        keptStates.append(states)
    }

    /// Finds a cached snapshot of recurrent state from which a request can resume after its first
    /// `place` tokens, which hash to `digest`.
    func states(behind digest: Digest, at place: Int) -> KeptStates? {
        keptStates.last { $0.places.contains(place) && $0.follows(digest, at: place) }
    }

    /// Whether the prefix cache has a recurrent state snapshot at the end of a token prefix or
    /// shortly after it. Without one, recurrent layers must recompute the prefix anyway.
    ///
    /// - Parameter first: the position that the request's own recurrent state has reached.
    func leadsToStates(_ digest: Digest, at place: Int, from first: Int) -> Bool {
        keptStates.contains {
            $0.follows(digest, at: place) && $0.places.lowerBound - first <= Limits.lateRowCount
        }
    }

    // MARK: prefix sharing

    /// Whether the prefix cache has the KV page in which a token prefix ends, given its hash.
    public func hasPage(of digest: Digest) -> Bool { prefixes.pageKey(of: digest) != nil }

    /// Returns the prefix cache key of the KV page in which a token prefix ends, given the prefix's
    /// hash.
    func pageKey(of digest: Digest) -> Digest? { prefixes.pageKey(of: digest) }

    /// Returns the output activations that the prefix cache holds for a range of a KV page's
    /// tokens, or nil if any are missing.
    func output(
        of key: Digest, rows: Range<Int>, rowByteCount: Int
    ) -> ArraySlice<UInt8>? {
        prefixes.output(of: key, rows: rows, rowByteCount: rowByteCount)
    }

    func shared(rowCount: Int) { counted.sharedRowCount += UInt64(rowCount) }

    func retain(_ key: Digest) -> KeyValuePage? { prefixes.retain(key) }

    /// Adds a page to the prefix cache. If an equivalent page is already cached, retains and
    /// returns that page instead.
    func publish(
        _ page: KeyValuePage, digests: [Digest], output: [UInt8], isGrowing: Bool
    ) -> (key: Digest, page: KeyValuePage)? {
        guard let last = digests.last else { return nil }
        let output = makeRoom(output.count) ? output : []
        let key = prefixes.pageKey(of: last) ?? last
        guard let found = prefixes.retain(key) else {
            prefixes.add(page, digests: digests, output: output, isGrowing: isGrowing)
            return nil
        }
        if key == last { prefixes.extendOutput(of: key, to: output) }
        return (key, found)
    }

    /// Gives a request exclusive write access to a page in the prefix cache, provided that no other
    /// request references the page and it holds at most `rowCount` tokens.
    func takeOwnership(_ key: Digest, rowCount: Int) -> Bool {
        prefixes.takeOwnership(key, rowCount: rowCount)
    }

    /// Drops a finished request's reference to a page in the prefix cache. Returns true if the page
    /// stays in memory.
    func release(_ key: Digest, keptUntil: Instant?) -> Bool {
        let isKept = prefixes.release(key, keptUntil: keptUntil)
        while prefixes.keptCount > Limits.keptPageCount { forgetOldest() }
        return isKept
    }

    /// Drops a request's reference to a page in the prefix cache when the request switches to
    /// another page. Returns true if the old page stays in memory.
    func detach(_ key: Digest) -> Bool {
        let isKept = prefixes.detach(key)
        // The request has already reserved this memory and now needs it for its own page.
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

// MARK: prefix cache

/// An index of KV cache pages by the input that produced them, which lets requests with a common
/// prefix skip recomputing it. Pages are reference counted, and unreferenced pages are retained for
/// a limited time. Every page is full, except for the last page of a prompt or a finished request.
///
/// A prefix digest is the hash of a request's input up to and including a given token. A page's key
/// is the prefix digest of its last token. A page can also be looked up by the prefix digest of any
/// other token in it, since a common prefix may end mid-page.
struct PrefixCache {
    /// A KV page in the prefix cache, with its token hashes, reference count and expiry.
    struct Page {
        var page: KeyValuePage
        /// For each token in a cached KV page, the hash of the input up to and including that
        /// token.
        var digests: [Digest]
        /// The stage's output activations for the last tokens of a cached KV page. Empty if they
        /// were not requested or have been evicted.
        var output: [UInt8]
        var referenceCount: Int
        /// A cached KV page's place in the eviction order, and its expiry. Stays set when a request
        /// references the page again.
        var keeping: (number: UInt64, until: Instant)?
    }

    private var pages: [Digest: Page] = [:]
    /// Maps the hash of each cached token prefix to the key of the KV page in which that prefix
    /// ends.
    private var pageKeys: [Digest: Digest] = [:]
    /// The prefix cache pages that no request references, with their expiry times, in eviction
    /// order.
    private var kept = OrderedTable<UInt64, (key: Digest, until: Instant)>()
    private var nextNumber: UInt64 = 0
    private(set) var outputByteCount = 0
    private(set) var keptByteCount = 0

    var count: Int { pages.count }
    var keptCount: Int { kept.count }
    /// The time at which the next unreferenced page in the prefix cache expires.
    var nextForgetting: Instant? { kept.values.first?.until }

    /// Returns the prefix cache key of the KV page in which a token prefix ends, given the prefix's
    /// hash.
    func pageKey(of digest: Digest) -> Digest? { pageKeys[digest] }

    /// Returns the output activations that the prefix cache holds for a range of a KV page's
    /// tokens, or nil if any are missing.
    func output(
        of key: Digest, rows: Range<Int>, rowByteCount: Int
    ) -> ArraySlice<UInt8>? {
        guard let page = pages[key] else { return nil }
        guard !rows.isEmpty else { return [] }
        let end = page.output.count - (page.digests.count - rows.upperBound) * rowByteCount
        let start = end - rows.count * rowByteCount
        return start >= 0 ? page.output[start..<end] : nil
    }

    /// Increments the reference count of a page in the prefix cache, which protects it from
    /// eviction, and returns the page.
    mutating func retain(_ key: Digest) -> KeyValuePage? {
        guard let page = pages[key] else { return nil }
        pages[key]?.referenceCount += 1
        if page.referenceCount == 0, let number = page.keeping?.number {
            kept[number] = nil
            keptByteCount -= page.page.byteCount
        }
        return page.page
    }

    /// Inserts a new KV page into the prefix cache, with a reference count of one.
    mutating func add(_ page: KeyValuePage, digests: [Digest], output: [UInt8], isGrowing: Bool) {
        guard let key = digests.last else { return }
        precondition(pages[key] == nil)
        pages[key] = Page(page: page, digests: digests, output: output, referenceCount: 1)
        // Supersedes pages that start with the same tokens, because it outlives them. A growing
        // page may not, so it supersedes only its own earlier parts.
        for digest in digests where !isGrowing || pageKeys[digest].map(digests.contains) ?? true {
            pageKeys[digest] = key
        }
        outputByteCount += output.count
    }

    /// Removes a page from the prefix cache so that the only request using it can append to it.
    /// Returns false if other requests reference the page or it holds more than `rowCount` tokens.
    mutating func takeOwnership(_ key: Digest, rowCount: Int) -> Bool {
        guard let page = pages[key], page.referenceCount == 1, page.digests.count <= rowCount else {
            return false
        }
        remove(key)
        return true
    }

    /// Replaces the output activations cached with a KV page if `output` covers more tokens.
    mutating func extendOutput(of key: Digest, to output: [UInt8]) {
        guard let count = pages[key]?.output.count, count < output.count else { return }
        pages[key]?.output = output
        outputByteCount += output.count - count
    }

    /// Drops a finished request's reference to a page in the prefix cache. Returns true if the page
    /// stays in memory, because other requests reference it or it is retained until `keptUntil`.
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

    /// Drops a reference to a page in the prefix cache. Returns true if the page stays in memory,
    /// because other requests reference it or an earlier request asked to retain it.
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

    /// Evicts the prefix cache's unreferenced page that expires first.
    mutating func forgetOldest() -> KeyValuePage? {
        guard let number = kept.keys.first, let key = kept[number]?.key else { return nil }
        kept[number] = nil
        let page = pages[key]?.page
        keptByteCount -= page?.byteCount ?? 0
        remove(key)
        return page
    }

    /// Marks the prefix cache pages that are in use to be freed with their last reference, unless a
    /// request asks to retain them again.
    mutating func forgetKeeping() {
        pages = pages.mapValues { page in
            var page = page
            if page.referenceCount > 0 { page.keeping = nil }
            return page
        }
    }

    /// Frees the output activations in the prefix cache, but keeps its KV pages.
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
