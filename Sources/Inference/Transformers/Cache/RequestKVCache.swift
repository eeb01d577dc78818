public import Primitives
import Tensors

/// A stage's KV cache of one request: keys and values of every position so far, for each of its
/// layers, in Float16 pages. Pages are allocated as positions come, out of what was reserved.
public final class RequestKVCache {
    public let layers: LayerRange
    /// Positions that the request may reach.
    public let capacity: Int
    /// What the residual stream is rounded to after each layer. Set before the first step.
    public var activations = ActivationFormat.f32
    var keyValues: KeyValueCache
    /// Of recurrent layers; nil where there are none.
    let states: RecurrentState?
    private let pool: KeyValuePool?
    /// What is reserved in the pool.
    public private(set) var promisedByteCount: Int
    /// By page: its key in the prefix cache, or nil if only this request can use it.
    private var pageKeys: [Digest?] = []
    private var keptUntil: Instant?
    /// Copies of states that this request made or used, by the digests of their last rows.
    private var stateKeys: [Digest] = []

    /// Room for `capacity` positions outside of any pool.
    public convenience init(shape: ModelShape, layers: LayerRange, capacity: Int) {
        self.init(
            shape: shape, layers: layers, capacity: capacity, promisedByteCount: 0, pool: nil)
    }

    init(
        shape: ModelShape, layers: LayerRange, capacity: Int, promisedByteCount: Int,
        pool: KeyValuePool?
    ) {
        precondition(shape.layers.contains(layers) && capacity > 0)
        self.layers = layers
        self.capacity = capacity
        self.pool = pool
        self.promisedByteCount = promisedByteCount
        keyValues = KeyValueCache(Self.layout(shape, layers), capacity: capacity)
        let layout = RecurrentState.Layout(shape, layers)
        states = layout.count > 0 ? RecurrentState(layout) : nil
    }

    /// Traps where no layer keeps a state.
    func withStates(_ body: (RecurrentState) -> Void) {
        guard let states else { preconditionFailure("made with the shape") }
        body(states)
    }

    /// Keeps the pages for requests with the same prefix until `moment`, once this request has
    /// ended.
    public func keepPages(until moment: Instant) {
        keptUntil = moment
        for key in stateKeys { pool?.renewStates(key, until: moment) }
    }

    deinit {
        guard let pool else { return }
        // Kept pages are freed in this order: the last ones first, since each page is of use only
        // with all pages before it.
        for key in pageKeys.reversed() {
            if let key, pool.release(key, keptUntil: keptUntil) { continue }
            pool.countFreedPage(keyValues.layout.pageByteCount)
        }
        keyValues.removeAll()
        pool.close(promisedByteCount: promisedByteCount)
    }

    /// Memory that `positionCount` positions of `layers` take: pages, and the states of recurrent
    /// layers, which have one size.
    public static func byteCount(shape: ModelShape, layers: LayerRange, positionCount: Int) -> Int {
        let layout = layout(shape, layers)
        return layout.pageCount(ofPositions: positionCount) * layout.pageByteCount
            + RecurrentState.byteCount(shape, layers)
    }

    static func layout(_ shape: ModelShape, _ layers: LayerRange) -> KeyValueLayout {
        let terms = shape.termCount
        return KeyValueLayout(
            layers: layers.range.map { layer in
                switch shape.mixer(ofLayer: layer) {
                case .attention:
                    guard shape.cacheLayer(ofLayer: layer, in: layers) == layer else {
                        return CachedHeads(count: 0, keySize: 0, valueSize: 0)
                    }
                    let heads = shape.attention.heads(ofLayer: layer)
                    return CachedHeads(
                        count: heads.cachedCount, keySize: terms * heads.size,
                        valueSize: terms * heads.size)
                case .latentAttention(let latent):
                    return CachedHeads(
                        count: 1, keySize: terms * (latent.rank + shape.rotatedSize),
                        valueSize: terms * latent.rank)
                case .deltaNet, .convolution:
                    return CachedHeads(count: 0, keySize: 0, valueSize: 0)
                }
            })
    }

    /// Positions held.
    public var positionCount: Int { keyValues.count }
    public var pageCount: Int { keyValues.pages.count }
    /// One position's keys and values as bytes: one byte where no layer has any.
    public var positionByteCount: Int { max(1, keyValues.layout.positionByteCount) }

    /// Reserves memory for this many positions in all; false where the pool has not that much.
    public func promise(positionCount: Int) -> Bool {
        let wanted =
            keyValues.layout.pageCount(ofPositions: positionCount) * keyValues.layout.pageByteCount
            + (states?.byteCount ?? 0)
        guard let pool, wanted > promisedByteCount else { return true }
        guard pool.promise(wanted - promisedByteCount) else { return false }
        promisedByteCount = wanted
        return true
    }

    /// Allocates pages for `rowCount` more positions, and copies shared ones that would be written
    /// to. Traps beyond the capacity, and beyond what can be promised.
    public func reserve(rowCount: Int) {
        precondition(rowCount >= 0 && positionCount + rowCount <= capacity)
        let isPromised = promise(positionCount: positionCount + rowCount)
        precondition(isPromised, "the caller asks for the memory first")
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

    /// Copies a page on write if other requests hold it.
    private func makeWritable(_ index: Int) {
        guard let key = pageKeys[index], let pool else { return }
        pageKeys[index] = nil
        let rowCount = positionCount - index * pagePositionCount
        if pool.takeOwnership(key, rowCount: rowCount) { return }
        guard pool.detach(key) else { return }
        keyValues.copyPage(at: index)
        pool.countPage(keyValues.layout.pageByteCount)
    }

    /// Whether positions from `newCount` on can be dropped: recurrent layers go back to the
    /// beginning, or to a row of the last short step.
    public func canTruncate(to newCount: Int) -> Bool {
        guard (0...positionCount).contains(newCount) else { return false }
        guard let states, newCount < states.positionCount else { return true }
        return states.canTruncate(to: newCount)
    }

    /// Drops every position from `newCount` on. Traps where `canTruncate` says no.
    public func truncate(to newCount: Int) {
        precondition(newCount >= 0 && newCount <= positionCount)
        keyValues.truncate(to: newCount)
        if let states, newCount < states.positionCount { states.truncate(to: newCount) }
    }

    /// Counts positions that every layer has taken up.
    func advance(by rowCount: Int) {
        precondition(lateRowCount == 0, "the layers would go on from other states")
        keyValues.advance(by: rowCount)
        states?.advance(by: rowCount, isNoted: rowCount <= RecurrentState.noteRowCount)
    }

    /// A step ended before all layers had run.
    func giveUp() {
        keyValues.truncate(to: positionCount)
        states?.giveUp()
    }

    // MARK: sharing

    /// Whether some layers are recurrent.
    public var hasStates: Bool { states != nil }

    /// Last positions that the states of recurrent layers lack: their keys and values were taken
    /// from other requests, whose states are kept at few places only.
    public var lateRowCount: Int { states.map { positionCount - $0.positionCount } ?? 0 }

    /// Keeps a copy of the states for requests that begin with the same rows.
    ///
    /// - Parameter digests: by position, of all rows of the request up to that one.
    public func keepStates(_ digests: some Collection<Digest>, until moment: Instant) {
        guard let pool, let states, lateRowCount == 0, positionCount > 0,
            digests.count == positionCount,
            pool.makeRoom(states.copyByteCount(positionCount: positionCount))
        else { return }
        let copy = states.copy(Array(digests), until: moment)
        pool.keep(copy)
        stateKeys += copy.digests.suffix(1)
    }

    /// Takes the states that are kept behind the last of these rows, up to which the request has
    /// keys and values.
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

    /// Positions of a page.
    public var pagePositionCount: Int { keyValues.layout.pagePositionCount }

    /// Takes keys and values from a page of another request with the same prefix, instead of
    /// computing them; at most one page.
    ///
    /// - Parameters:
    ///   - digests: by row, of all rows of the request up to that one, for the rows that come next.
    ///   - silentCount: how many of those rows need no output.
    ///   - rowByteCount: bytes of one row's output.
    /// - Returns: how many rows, and the outputs of those behind the silent ones; nil if no page
    /// has   them.
    public func share(
        _ digests: ArraySlice<Digest>, silentCount: Int, rowByteCount: Int
    ) -> (rowCount: Int, output: ArraySlice<UInt8>)? {
        guard let pool else { return nil }
        let (index, first) = positionCount.quotientAndRemainder(dividingBy: pagePositionCount)
        let most = min(digests.count, pagePositionCount - first, capacity - positionCount)
        for rowCount in stride(from: most, to: 0, by: -1) {
            let wanted = first + min(silentCount, rowCount)..<first + rowCount
            let digest = digests[digests.startIndex + rowCount - 1]
            // Without states to go on from, the rows would have to be run after all.
            let isUseful =
                states.map {
                    pool.leadsToStates(digest, at: positionCount + rowCount, from: $0.positionCount)
                } ?? true
            guard isUseful, let key = pool.pageKey(of: digest),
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

    /// Puts a shared page in place of this request's own.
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

    /// Lets other requests share a page. If there is a page with the same rows already, this
    /// request uses that one from now on.
    ///
    /// - Parameters:
    ///   - digests: by row of the page, of all rows of the request up to that one; as many as the
    ///     page has, or those that are held of the last page.
    ///   - output: outputs of these rows, or of the last ones, as far as they are wanted.
    public func publish(page index: Int, digests: [Digest], output: [UInt8]) {
        guard let pool, pageKeys[index] == nil,
            index * pagePositionCount + digests.count <= positionCount
        else { return }
        precondition((1...pagePositionCount).contains(digests.count))
        pageKeys[index] = digests.last
        guard
            let known = pool.publish(
                keyValues.pages[index], digests: digests, output: output)
        else {
            return
        }
        pageKeys[index] = known.key
        keyValues.replace(at: index, with: known.page)
        pool.countFreedPage(keyValues.layout.pageByteCount)
    }

    // MARK: migration to another stage

    /// Keys and values of some positions, for another node with the same layers: 4 bytes for each
    /// number of a key, position after position (Protocol.md, "Handing over").
    public func bytes(of positions: Range<Int>) -> [UInt8] {
        guard keyValues.layout.positionByteCount > 0 else {
            return Array(repeating: 0, count: positions.count)
        }
        return keyValues.bytes(of: positions)
    }

    /// Takes positions behind those held, as `bytes(of:)` gave them; false, and nothing changed,
    /// where they are not whole positions or more than fit.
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

    /// Parts in which the states of recurrent layers travel, once all positions have; 0 without
    /// such layers.
    public var statePartCount: Int { states?.partCount ?? 0 }

    /// A part of the states behind the last position.
    public func stateBytes(ofPart part: Int) -> [UInt8] { states?.bytes(ofPart: part) ?? [] }

    /// Takes a part of another request's states, as `stateBytes(ofPart:)` gave it, in order. False
    /// where it can't be one.
    public func append(stateBytes bytes: [UInt8], ofPart part: Int) -> Bool {
        states?.take(bytes, asPart: part, positionCount: positionCount) ?? false
    }
}
