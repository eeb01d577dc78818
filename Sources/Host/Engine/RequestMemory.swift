import Pipelines
import Primitives
import Tensors
import Transformers

/// Divides the memory for KV caches among requests, and evicts requests when it runs out.
extension StageEngine.State {
    /// A forward pass whose RoPE tables cover `positionCount`. Tables for long contexts are large,
    /// so requests share them, and they are freed with the last such request.
    func forward(
        of model: Digest, _ loaded: StageEngine.LoadedLayers, positionCount: Int
    ) -> Forward {
        let known = [loaded.forward] + caches.values.filter { $0.model == model }.map(\.forward)
        if let known = known.first(where: { $0.positionCountMaximum >= positionCount }) {
            return known
        }
        var count = loaded.forward.positionCountMaximum
        while count < positionCount { count *= 2 }
        return Forward(
            shape: loaded.forward.shape, kernels: loaded.forward.kernels,
            positionCountMaximum: count)
    }

    /// Allocates a KV cache for a new request, evicting other requests if necessary.
    mutating func openMemory(
        for place: Place, shape: ModelShape, layers: LayerRange, capacity: Int, firstCount: Int,
        precision: Precision, at now: Instant
    ) throws(KeyValueRefusal) -> RequestKVCache {
        while true {
            do {
                return try pool.open(
                    shape: shape, layers: layers, capacity: capacity, firstCount: firstCount,
                    precision: precision)
            } catch {
                // Do not evict for a request so large that it would be evicted itself.
                guard error.neededByteCount <= pool.byteLimit / (place.party.isPublic ? 2 : 1),
                    let id = request(yieldingTo: place, wanting: 1, at: now)
                else { throw error }
                displaced.append(id)
                drop(id)
            }
        }
    }

    private func request(yieldingTo place: Place, wanting: Int, at now: Instant) -> RequestID? {
        let places = caches.values.map(\.place)
        let index = Place.yielding(among: places, to: place, wanting: wanting, at: now)
        return (index ?? (place.isBackground ? nil : hoard(beside: place.party))).map {
            caches.keys[$0]
        }
    }

    /// Finds a request to evict: one from an untrusted peer that holds more than half of the KV
    /// cache memory while others need some. A long request from the local network keeps its memory,
    /// and the owner's next prompt waits for it.
    private func hoard(beside party: Party) -> Int? {
        guard caches.values.contains(where: { $0.place.party.network != party.network }) else {
            return nil
        }
        return caches.values.firstIndex {
            $0.place.party.isPublic && $0.kvCache.promisedByteCount > pool.byteLimit / 2
        }
    }

    /// Sets the memory for KV caches, and returns the earlier limit. The kernel can't reclaim a
    /// cache, so the newest requests are evicted while the rest exceed the limit by a quarter.
    mutating func limitCaches(to byteCount: Int) -> Int {
        let before = exchange(&byteLimit, with: byteCount)
        divideMemory()
        let newestFirst = zip(caches.keys, caches.values.map(\.number)).sorted { $0.1 > $1.1 }
        for (id, _) in newestFirst where pool.figures.promisedByteCount / 5 > byteCount / 4 {
            displaced.append(id)
            drop(id)
        }
        return before
    }

    mutating func shareBatches() {
        queue.share(among: caches.values.map(\.place))
    }

    /// Reserves KV cache memory for a step's tokens. If there is too little, it evicts idle
    /// requests first, then those of a client that holds more, then the newest, which may be the
    /// step's own. Earlier requests keep making progress, so every request eventually ends.
    ///
    /// - Returns: the evicted requests.
    mutating func makeRoom(for step: Step, at now: Instant) -> [RequestID] {
        let end = step.position + step.rowCount
        guard let cache = caches[step.request], end <= cache.kvCache.capacity else { return [] }
        cache.place.use(at: now)
        var dropped: [RequestID] = []
        while !cache.kvCache.promise(positionCount: end) {
            // A party with several requests evicts one of its own.
            let party = cache.place.party
            let own = caches.values.indices.filter { caches.values[$0].place.party == party }
            let places = (own.count > 1 ? own : Array(caches.values.indices)).filter {
                caches.values[$0].place.isBackground || !cache.place.isBackground
            }
            guard let last = places.max(by: { caches.values[$0].number < caches.values[$1].number })
            else { break }
            let id = request(yieldingTo: cache.place, wanting: 0, at: now) ?? caches.keys[last]
            dropped.append(id)
            drop(id)
            if id == step.request { break }
        }
        return dropped
    }

    /// Rolls a request's KV cache back to `position`. If its layers cannot go back that far, evicts
    /// the request and returns false.
    mutating func takeBack(_ id: RequestID, to position: Int) -> Bool {
        guard let cache = caches[id] else { return true }
        let end = min(cache.kvCache.positionCount, position)
        guard cache.kvCache.canTruncate(to: end) else {
            drop(id)
            return false
        }
        cache.kvCache.truncate(to: end)
        cache.prefix.truncate(to: position)
        cache.blocks?.truncate(to: position)
        let surplus = cache.lateRows.count - cache.kvCache.lateRowCount * cache.rowByteCount
        guard surplus >= 0 else {
            drop(id)
            return false
        }
        cache.lateRows.removeLast(surplus)
        return true
    }

    /// Unloads a model whose memory-mapped weights read as zeros after a disk failure, and drops
    /// its requests, so that nothing computed from those weights is sent out.
    mutating func lose(_ model: Digest) -> [StageResult] {
        let ids = caches.keys.filter { caches[$0]?.model == model }
        for id in ids { drop(id) }
        models[model] = nil
        lostModels.append(model)
        return ids.map(StageResult.cacheDropped)
    }

    private mutating func drop(_ id: RequestID) {
        queue.remove(id)
        following.removeAll { $0.request == id }
        scheduler.remove(id)
        caches[id] = nil
    }
}
