public import Pipelines
import Platform
import Primitives
import Store
import Synchronization
import Transformers

/// How far a stage is with filling a request's KV cache from the prefix cache: first from memory,
/// and then from disk, once the node has fetched what other computers have.
struct Restoration {
    enum Phase: Hashable { case memory, fetching, disk(until: Instant) }

    let limit: Int
    let mayFetch: Bool
    var phase = Phase.memory

    var isWaiting: Bool { phase == .fetching }
}

/// Requests with cache tags, which start after their cached prefix.
extension StageEngine {
    /// Takes a request's next cache tags. If they ask for a prefix, `runRound` reports the result.
    public func tag(_ message: RowTags) {
        state.withLock { state in
            guard let cache = state.caches[message.request] else { return }
            if let disk, !cache.prefix.isTagged, disk.memoryOnlyTime == nil {
                cache.blocks = CacheBlocks(
                    of: cache.kvCache, shape: cache.forward.shape, origin: cache.prefix.tagOrigin,
                    on: disk)
            }
            cache.prefix.add(tags: message.tags)
            cache.blocks?.add(message)
            guard message.limit > 0 else { return }
            cache.restoration = Restoration(
                limit: min(message.limit, cache.prefix.digests.count),
                mayFetch: !message.tags.isEmpty || cache.kvCache.hasStates)
        }
    }

    /// Goes on after a `blocksMissing` result, with whatever is on disk by now.
    public func resumeRestoring(_ id: RequestID) {
        state.withLock { state in
            guard let cache = state.caches[id], cache.restoration?.isWaiting == true else { return }
            cache.restoration?.phase = .disk(until: clock() + Limits.blockRestoreTime)
        }
    }

    /// Empties the prefix cache in memory and on disk, and keeps running requests out of it.
    /// Returns false if files could not be deleted.
    public func eraseCaches() -> Bool {
        state.withLock { state in
            for cache in state.caches.values { cache.allowsPrefixCache = false }
            state.pool.forgetKept()
        }
        do { try disk?.eraseWithKey() } catch { return false }
        return true
    }

    /// Advances each restoration for a moment, so that other requests' batches run in between.
    func restore(_ state: inout State) -> [StageResult] {
        var results: [StageResult] = []
        for (id, cache) in zip(state.caches.keys, state.caches.values) {
            guard let restoration = cache.restoration else { continue }
            let (limit, kvCache) = (restoration.limit, cache.kvCache)
            cache.place.use(at: clock())
            switch restoration.phase {
            case .fetching: break
            case .memory:
                cache.restoreFromMemory(upTo: limit)
                let blocks =
                    restoration.mayFetch ? cache.blocks?.missing(from: kvCache, below: limit) : nil
                let time = state.models[cache.model]?.time.announced ?? 0
                let missing = MissingBlocks(
                    blocks ?? [],
                    layerTime: .microseconds(
                        time * Limits.blockPositionCount / PipelineSettings.promptSpeedup))
                let isComplete = missing.names.isEmpty
                cache.restoration?.phase =
                    isComplete ? .disk(until: clock() + Limits.blockRestoreTime) : .fetching
                if !isComplete { results.append(.blocksMissing(id, missing)) }
            case .disk(let until):
                let (pause, before) = (
                    clock() + EngineSettings.restoreSliceTime, kvCache.positionCount
                )
                var goesOn = clock() < until
                while goesOn, clock() < pause {
                    goesOn =
                        !pool.isAbandoned
                        && cache.blocks?.restoreNext(into: kvCache, below: limit) == true
                }
                state.counters.rowsRestored += UInt64(kvCache.positionCount - before)
                guard !goesOn else { break }
                cache.finishRestoring()
                results.append(.prefixRestored(id, count: kvCache.positionCount))
            }
        }
        return results
    }
}

extension StageEngine.RequestCache {
    fileprivate func restoreFromMemory(upTo limit: Int) {
        if limit < kvCache.positionCount {
            kvCache.truncate(to: kvCache.canTruncate(to: limit) ? limit : 0)
        }
        while kvCache.positionCount < limit,
            kvCache.promise(positionCount: kvCache.positionCount + 1),
            kvCache.share(
                prefix.digests[kvCache.positionCount..<limit], silentCount: .max,
                rowByteCount: rowByteCount, needsStates: false) != nil
        {}
    }

    fileprivate func finishRestoring() {
        blocks?.restoreStates(of: kvCache)
        kvCache.truncate(to: kvCache.positionCount - kvCache.lateRowCount)
        publishRest()
        restoration = nil
    }

    func saveBlocks(pool: ThreadPool) { if allowsPrefixCache { blocks?.save(kvCache, pool: pool) } }

    /// Copies the recurrent state at the end of a block that the last batch has completed.
    func copyState(withinLast rowCount: Int, pool: ThreadPool) {
        guard allowsPrefixCache,
            let position = blocks?.statePosition(withinLast: rowCount, of: kvCache)
        else { return }
        forward.withState(
            of: kvCache, at: position, weights, scratch: &workspace.scratch, pool: pool
        ) { blocks?.copyState(of: kvCache, at: position) }
    }
}
