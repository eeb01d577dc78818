public import Primitives
import Tensors

/// One request's KV cache on a stage: the keys and values of every position so far, for each of the
/// stage's layers, in pages. Pages are allocated on demand from the request's reservation.
public final class RequestKVCache {
    public let layers: LayerRange
    /// The maximum number of token positions that a request's KV cache can hold.
    public let capacity: Int
    /// How the request's residual stream, keys and values are rounded.
    public let precision: Precision
    var keyValues: KeyValueCache
    /// A request's state in the stage's recurrent layers, or nil if there are none.
    let states: RecurrentState?
    private let pool: KeyValuePool?
    /// The memory that this request has reserved in the stage's KV cache pool.
    public private(set) var promisedByteCount: Int
    /// Each KV page's key in the prefix cache, or nil if the page is private to this request.
    private var pageKeys: [Digest?] = []
    private var keptUntil: Instant?
    /// The prefix cache keys of the recurrent state snapshots that this request created or used.
    private var stateKeys: [Digest] = []

    /// Creates a standalone KV cache for `capacity` positions, with no memory limit or prefix
    /// cache.
    public convenience init(
        shape: ModelShape, layers: LayerRange, capacity: Int, precision: Precision = .full
    ) {
        self.init(
            shape: shape, layers: layers, capacity: capacity, precision: precision,
            promisedByteCount: 0, pool: nil)
    }

    init(
        shape: ModelShape, layers: LayerRange, capacity: Int, precision: Precision,
        promisedByteCount: Int, pool: KeyValuePool?
    ) {
        precondition(shape.layers.contains(layers) && capacity > 0)
        self.layers = layers
        self.capacity = capacity
        self.precision = precision
        self.pool = pool
        self.promisedByteCount = promisedByteCount
        keyValues = KeyValueCache(Self.layout(shape, layers, precision.cache), capacity: capacity)
        let layout = RecurrentState.Layout(shape, layers)
        states = layout.count > 0 ? RecurrentState(layout) : nil
    }

    /// Calls `body` with a request's recurrent state. Traps if there are no recurrent layers.
    func withStates(_ body: (RecurrentState) -> Void) {
        guard let states else { preconditionFailure("the cache has no recurrent layers") }
        body(states)
    }

    /// Keeps a request's KV pages in the prefix cache after the request ends, until `moment`.
    public func keepPages(until moment: Instant) {
        keptUntil = moment
        for key in stateKeys { pool?.renewStates(key, until: moment) }
    }

    deinit {
        guard let pool else { return }
        // Pages are evicted in the order they are released. Release the last page first, because a
        // page is useless without all the pages before it.
        for key in pageKeys.reversed() {
            if let key, pool.release(key, keptUntil: keptUntil) { continue }
            pool.countFreedPage(keyValues.layout.pageByteCount)
        }
        keyValues.removeAll()
        pool.close(promisedByteCount: promisedByteCount)
    }

    /// The memory that a request's KV cache needs for `positionCount` positions of `layers`,
    /// including the fixed-size state of any recurrent layers.
    public static func byteCount(
        shape: ModelShape, layers: LayerRange, positionCount: Int, format: CacheFormat = .f16
    ) -> Int {
        let layout = layout(shape, layers, format)
        return layout.pageCount(ofPositions: positionCount) * layout.pageByteCount
            + RecurrentState.byteCount(shape, layers)
    }

    static func layout(_ shape: ModelShape, _ layers: LayerRange, _ format: CacheFormat)
        -> KeyValueLayout
    {
        let plain = layers.range.map { layer in
            shape.recurrence?.layers[layer] != true && !shape.isDraftHead
                && shape.cacheLayer(ofLayer: layer, in: layers) == layer
                ? shape.cachedHeads(ofLayer: layer, format) : .none
        }
        guard shape.gathersPositions else { return KeyValueLayout(layers: plain) }
        return KeyValueLayout(
            layers: SparseCache.allCases.flatMap { part in
                zip(layers.range, plain).map { part.heads(in: $0, $1, shape) }
            })
    }

    /// The number of token positions in a request's KV cache.
    public var positionCount: Int { keyValues.count }
    public var pageCount: Int { keyValues.pages.count }
    /// The serialized size of one position's keys and values, or one byte if no layer has any.
    public var positionByteCount: Int { max(1, keyValues.layout.positionByteCount) }

    /// Grows a request's KV cache reservation to cover `positionCount` positions in total. Returns
    /// false if the stage has too little free memory. Later positions may use up the extra bytes.
    public func promise(positionCount: Int, extraByteCount: Int = 0) -> Bool {
        let wanted =
            keyValues.layout.pageCount(ofPositions: positionCount) * keyValues.layout.pageByteCount
            + (states?.byteCount ?? 0) + extraByteCount
        guard let pool, wanted > promisedByteCount else { return true }
        guard pool.promise(wanted - promisedByteCount) else { return false }
        promisedByteCount = wanted
        return true
    }

    /// Allocates KV cache pages for `rowCount` more positions, and copies any shared page that
    /// would be written to. Traps if this exceeds the capacity or the memory cannot be reserved.
    public func reserve(rowCount: Int) {
        precondition(rowCount >= 0 && positionCount + rowCount <= capacity)
        let isPromised = promise(positionCount: positionCount + rowCount)
        precondition(isPromised, "the caller must reserve the memory first")
        let pageSize = keyValues.layout.pagePositionCount
        if rowCount > 0 {
            for index in positionCount / pageSize..<max(positionCount / pageSize, pageCount) {
                makeWritable(index)
            }
        }
        while keyValues.pagedCount < positionCount + rowCount {
            keyValues.addPage()
            pageKeys.append(nil)
            pool?.countPage(keyValues.layout.pageByteCount)
        }
    }

    /// Makes a KV cache page private to this request before a write, copying it if other requests
    /// or the prefix cache still need it.
    private func makeWritable(_ index: Int) {
        guard let key = pageKeys[index], let pool else { return }
        pageKeys[index] = nil
        let rowCount = positionCount - index * pagePositionCount
        if pool.takeOwnership(key, rowCount: rowCount) { return }
        guard pool.detach(key) else { return }
        keyValues.copyPage(at: index)
        pool.countPage(keyValues.layout.pageByteCount)
    }

    /// Whether a request's KV cache can be truncated to `newCount` positions. Recurrent layers can
    /// only roll back to the start of the sequence, or into the last step if it had few tokens.
    public func canTruncate(to newCount: Int) -> Bool {
        guard (0...positionCount).contains(newCount) else { return false }
        guard let states, newCount < states.positionCount else { return true }
        return states.canTruncate(to: newCount)
    }

    /// Drops the KV cache's positions from `newCount` on. Traps unless `canTruncate` allows it.
    public func truncate(to newCount: Int) {
        precondition(newCount >= 0 && newCount <= positionCount)
        keyValues.truncate(to: newCount)
        if let states, newCount < states.positionCount { states.truncate(to: newCount) }
    }

    /// Commits `rowCount` new positions to the KV cache after every layer has processed them.
    func advance(by rowCount: Int) {
        precondition(lateRowCount == 0, "the recurrent state lags the KV cache")
        keyValues.advance(by: rowCount)
        states?.advance(by: rowCount, isNoted: rowCount <= RecurrentState.noteRowCount)
    }

    /// Discards what a step wrote to the KV cache and the recurrent state, if the step was canceled
    /// before all layers had run.
    func giveUp() {
        keyValues.truncate(to: positionCount)
        states?.giveUp()
    }

    // MARK: prefix sharing

    /// Whether any of the stage's layers keeps a recurrent state instead of keys and values.
    public var hasStates: Bool { states != nil }

    /// The number of positions by which the recurrent state lags the KV cache. A lag arises on a
    /// prefix cache hit, because state snapshots exist at only a few positions.
    public var lateRowCount: Int { states.map { positionCount - $0.positionCount } ?? 0 }

    /// Stores a snapshot of a request's recurrent state for later requests with the same prefix.
    ///
    /// - Parameter digests: for each position, the hash of the input up to and including it.
    public func keepStates(_ digests: some Collection<Digest>, until moment: Instant) {
        guard let pool, let states, lateRowCount == 0, positionCount > 0,
            digests.count == positionCount,
            pool.makeRoom(states.copyByteCount(positionCount: positionCount))
        else { return }
        let copy = states.copy(Array(digests), until: moment)
        pool.keep(copy)
        stateKeys += copy.digests.suffix(1)
    }

    /// After a prefix cache hit, restores the recurrent state from the latest snapshot among the
    /// reused positions, whose prefix hashes are `digests`.
    private func takeStates(_ digests: ArraySlice<Digest>) {
        guard let pool, let states else { return }
        let first = positionCount - digests.count
        for (row, digest) in zip(digests.indices, digests).reversed() {
            let place = first + row - digests.startIndex + 1
            guard let kept = pool.states(behind: digest, at: place) else { continue }
            states.take(kept, at: place)
            stateKeys += kept.digests.suffix(1)
            return
        }
    }

    /// The number of token positions per KV cache page.
    public var pagePositionCount: Int { keyValues.layout.pagePositionCount }

    /// Takes up to one page of keys and values from the prefix cache instead of computing them.
    ///
    /// - Parameters:
    ///   - digests: for each upcoming token, the hash of the input up to and including it.
    ///   - silentCount: how many of the leading tokens need no output activations.
    ///   - rowByteCount: the size of one token's output activations.
    ///   - needsStates: whether to skip pages that lead to no snapshot of the recurrent state.
    /// - Returns: the number of tokens reused and the outputs of those that need one, or nil on a
    ///   cache miss.
    public func share(
        _ digests: ArraySlice<Digest>, silentCount: Int, rowByteCount: Int, needsStates: Bool = true
    ) -> (rowCount: Int, output: ArraySlice<UInt8>)? {
        guard let pool else { return nil }
        let (index, first) = positionCount.quotientAndRemainder(dividingBy: pagePositionCount)
        let most = min(digests.count, pagePositionCount - first, capacity - positionCount)
        for rowCount in stride(from: most, to: 0, by: -1) {
            let wanted = first + min(silentCount, rowCount)..<first + rowCount
            let digest = digests[digests.startIndex + rowCount - 1]
            // Without a state snapshot to resume from, the tokens would have to be computed anyway.
            let isUseful =
                states.map {
                    pool.leadsToStates(digest, at: positionCount + rowCount, from: $0.positionCount)
                } ?? true
            guard isUseful || !needsStates, let key = pool.pageKey(of: digest),
                let output = pool.output(of: key, rows: wanted, rowByteCount: rowByteCount)
            else { continue }
            usePage(key, at: index)
            keyValues.advance(by: rowCount)
            takeStates(digests.prefix(rowCount))
            pool.shared(rowCount: rowCount)
            return (rowCount, output)
        }
        return nil
    }

    /// Replaces this request's KV page at `index` with a shared page from the prefix cache.
    private func usePage(_ key: Digest, at index: Int) {
        guard index == pageKeys.count || pageKeys[index] != key, let pool,
            let page = pool.retain(key)
        else { return }
        guard index < pageKeys.count else {
            keyValues.add(page)
            return pageKeys.append(key)
        }
        if let other = pageKeys[index] {
            if !pool.detach(other) { pool.countFreedPage(keyValues.layout.pageByteCount) }
        } else {
            pool.countFreedPage(keyValues.layout.pageByteCount)
        }
        pageKeys[index] = key
        keyValues.replace(at: index, with: page)
    }

    /// Adds one of a request's KV pages to the prefix cache. If an equivalent page is already
    /// cached, the request switches to that page.
    ///
    /// - Parameters:
    ///   - digests: for each token in the page, the hash of the input up to and including it. The
    ///     last page may be partly filled.
    ///   - output: the output activations to cache, for all of the page's tokens or only the last.
    ///   - isGrowing: whether the request will append to the page, and so take it out again.
    public func publish(
        page index: Int, digests: [Digest], output: [UInt8], isGrowing: Bool = false
    ) {
        guard let pool, pageKeys[index] == nil,
            index * pagePositionCount + digests.count <= positionCount
        else { return }
        precondition((1...pagePositionCount).contains(digests.count))
        pageKeys[index] = digests.last
        guard
            let known = pool.publish(
                keyValues.pages[index], digests: digests, output: output, isGrowing: isGrowing)
        else {
            return
        }
        pageKeys[index] = known.key
        keyValues.replace(at: index, with: known.page)
        pool.countFreedPage(keyValues.layout.pageByteCount)
    }

    // MARK: migration to another stage

    /// Serializes the keys and values of `positions` for another node with the same layers.
    /// Positions are written in order, at 4 bytes per key element (see Protocol.md on migrating a
    /// request).
    public func bytes(of positions: Range<Int>) -> [UInt8] {
        guard keyValues.layout.positionByteCount > 0 else {
            return Array(repeating: 0, count: positions.count)
        }
        return keyValues.bytes(of: positions)
    }

    /// Appends keys and values that another node serialized to a request's KV cache. Returns false
    /// and changes nothing if the bytes are not a whole number of positions or do not fit.
    public func append(bytes: [UInt8]) -> Bool {
        let rowCount = bytes.count / positionByteCount
        guard rowCount <= capacity - positionCount,
            promise(positionCount: positionCount + rowCount)
        else { return false }
        reserve(rowCount: rowCount)
        guard keyValues.layout.positionByteCount > 0 else {
            keyValues.advance(by: rowCount)
            return true
        }
        return keyValues.append(bytes: bytes)
    }

    /// The number of chunks in which a migration sends a request's recurrent state, after its KV
    /// cache. It is 0 if there are no recurrent layers.
    public var statePartCount: Int { states?.partCount ?? 0 }

    /// Serializes one chunk of a request's current recurrent state, for migration to another node.
    public func stateBytes(ofPart part: Int) -> [UInt8] { states?.bytes(ofPart: part) ?? [] }

    /// Receives one chunk of a request's recurrent state during a migration. Chunks must arrive in
    /// order. Returns false if the chunk is invalid.
    public func append(stateBytes bytes: [UInt8], ofPart part: Int) -> Bool {
        states?.take(bytes, asPart: part, positionCount: positionCount) ?? false
    }
}

extension ModelShape {
    /// The keys and values that a layer with attention computes for each position.
    func cachedHeads(ofLayer layer: Int, _ format: CacheFormat = .f16) -> CachedHeads {
        if let latent = attention.latent {
            return CachedHeads(
                count: 1, keySize: termCount * (latent.rank + rotatedSize),
                valueSize: termCount * latent.rank, format: format)
        }
        let heads = attention.heads(ofLayer: layer)
        return CachedHeads(
            count: heads.cachedCount, keySize: termCount * heads.size,
            valueSize: termCount * heads.size, format: format)
    }
}
