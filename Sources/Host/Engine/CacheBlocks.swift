import Identity
import Pipelines
import Platform
import Primitives
import Store
import Synchronization
import Transformers

/// One request's files in the disk cache: for each block of positions, one for each layer.
///
/// A file's key and name follow from the cache tags up to its end, which are never stored. See
/// "Cache blocks" in Protocol.md.
struct CacheBlocks {
    private enum Kind: Int { case keyValues, state }

    private struct BlockFile {
        let key: Digest
        var name: Digest { Digest.of(key.bytes, for: .prefix) }
    }

    /// The recurrent state at a block's end, with the bytes of each of `stateParts`.
    private struct StateCopy {
        let position: Int
        let parts: [[UInt8]]
    }

    private static let size = Limits.blockPositionCount
    /// The positions between the recurrent states that are saved within a prompt.
    private static let stateInterval = 2_048
    /// Chat templates may rewrite so many of a sequence's last tokens in the next turn.
    private static let promptEndCount = 32

    private let disk: DiskCache
    private let parts: [RequestKVCache.Part]
    private let stateParts: [RequestKVCache.StatePart]
    private let usedAt: Int
    /// The origin, and then the secret of each whole block.
    private var secrets: [Digest]
    private var lastTags = ByteWriter()
    private var savedCount = 0
    /// Whether the disk is full, or the day's writes are used up.
    private(set) var isRefused = false
    /// Where the recurrent state is saved within the prompt, in ascending order.
    private var statePositions: [Int] = []
    private var promptCount = 0
    /// The latest one or two states. Those of a response wait for its tags, which come at its end.
    private var stateCopies: [StateCopy] = []

    init(of cache: RequestKVCache, shape: ModelShape, origin: Digest, on disk: DiskCache) {
        (parts, stateParts) = (cache.parts(of: shape), cache.stateParts(of: shape))
        (self.disk, usedAt, secrets) = (disk, disk.calendar(), [origin])
    }

    mutating func add(_ message: RowTags) {
        for (position, tag) in zip(message.position..., message.tags) {
            lastTags.write(tag)
            guard (position + 1) % Self.size == 0, let last = secrets.last else { continue }
            secrets.append(Digest.of(last.bytes + lastTags.bytes, for: .prefix))
            lastTags = ByteWriter()
        }
        guard message.position == 0, !stateParts.isEmpty else { return }
        promptCount = message.tags.count
        let ends = [promptCount - Self.promptEndCount, promptCount].map {
            $0 / Self.size * Self.size
        }
        statePositions =
            stride(from: Self.stateInterval, to: ends[0], by: Self.stateInterval) + ends
    }

    private func file(_ kind: Kind, layer: Int, block: Int) -> BlockFile {
        BlockFile(key: Digest.of(secrets[block + 1], 2 * layer + kind.rawValue, for: .prefix))
    }

    // MARK: saving

    /// Saves the blocks that have become complete, and marks those on disk as used.
    mutating func save(_ cache: RequestKVCache, pool: ThreadPool) {
        while !isRefused, savedCount < min(cache.positionCount / Self.size, secrets.count - 1) {
            isRefused = !keepKeyValues(of: cache, block: savedCount, pool)
            savedCount += 1
        }
        for copy in stateCopies where !isRefused && copy.position <= savedCount * Self.size {
            let block = copy.position / Self.size - 1
            isRefused = !zip(stateParts, copy.parts).allSatisfy { part, bytes in
                keep(file(.state, layer: part.layer, block: block), block) { bytes }
            }
        }
        stateCopies.removeAll { [savedCount] in $0.position <= savedCount * Self.size }
    }

    /// The positions at which a step's batches have to end. A short step stays whole, so that its
    /// drafts can be rolled back, and its log gives the state at any of its positions.
    func stops(in step: Step) -> [Int] {
        statePositions.filter { step.rowCount > Limits.shortStepRowCount || $0 <= step.position }
    }

    /// The end of a block among a batch's positions, if the next turn may resume there.
    func statePosition(withinLast rowCount: Int, of cache: RequestKVCache) -> Int? {
        let position = cache.positionCount / Self.size * Self.size
        guard !isRefused, !stateParts.isEmpty, cache.positionCount - rowCount < position,
            position > promptCount || statePositions.contains(position)
        else { return nil }
        return position
    }

    /// Copies the current recurrent state, which is the one at a position, for `save`. The block
    /// before stays a candidate, because the tokens up to here may be rejected or rewritten.
    mutating func copyState(of cache: RequestKVCache, at position: Int) {
        stateCopies.removeAll { $0.position != position - Self.size }
        let byteCount = (stateCopies.count + 1) * stateParts.reduce(0) { $0 + $1.byteCount }
        guard
            position <= promptCount
                || cache.promise(positionCount: cache.positionCount, extraByteCount: byteCount)
        else { return }
        stateCopies.append(
            StateCopy(position: position, parts: stateParts.map { cache.bytes(of: $0) }))
    }

    /// Drops the states that a step from a position on overwrites, and those that it outdates.
    mutating func truncate(to position: Int) {
        stateCopies.removeAll { $0.position > position }
        if stateCopies.count > 1, stateCopies[1].position + Self.promptEndCount <= position {
            stateCopies.removeFirst()
        }
    }

    /// Encrypting a block takes several percent of the time that computing it does, so the pool's
    /// threads share its layers.
    private func keepKeyValues(of cache: RequestKVCache, block: Int, _ pool: ThreadPool) -> Bool {
        // The threads only read it.
        nonisolated(unsafe) let cache = cache
        @Sendable func keepLayer(_ index: Int) -> Bool {
            let (part, start) = (parts[index], block * Self.size)
            return keep(file(.keyValues, layer: part.layer, block: block), block) {
                unsafe cache.bytes(of: part, at: start..<start + Self.size)
            }
        }
        let keptCount = Atomic(0)
        pool.run(partCount: parts.count) { index in
            if keepLayer(index) { keptCount.add(1, ordering: .relaxed) }
        }
        // A pool that is giving way to the computer's owner has skipped some.
        return keptCount.load(ordering: .relaxed) == parts.count
            || parts.indices.allSatisfy(keepLayer)
    }

    private func keep(_ file: BlockFile, _ block: Int, _ bytes: () -> [UInt8]) -> Bool {
        if disk.touch(file.name, at: usedAt, block: block) { return true }
        let nonce = SystemEntropy.bytes(RandomNonceSealing.nonceByteCount)
        let sealed = RandomNonceSealing.seal(
            bytes(), authenticating: [], key: SealingKey(file.key.bytes), nonce: nonce)
        return disk.write(nonce + sealed, as: file.name)
            && disk.touch(file.name, at: usedAt, block: block)
    }

    // MARK: restoring

    /// The files that neither a KV cache nor the disk has, for the blocks that start below a limit.
    func missing(from cache: RequestKVCache, below limit: Int) -> [MissingBlocks.Block] {
        let first = (cache.positionCount - cache.lateRowCount) / Self.size
        let most = Limits.blockNameCount / max(1, parts.count + stateParts.count)
        let blocks = (0..<secrets.count - 1).dropFirst(first).prefix(most)
        return blocks.prefix {
            max($0 * Self.size, cache.positionCount - cache.lateRowCount) < limit
        }.map { block in
            func absent(_ kind: Kind, _ layers: [Int]) -> [Digest] {
                layers.map { file(kind, layer: $0, block: block).name }.filter {
                    !disk.contains($0)
                }
            }
            let isInMemory = (block + 1) * Self.size <= cache.positionCount
            return MissingBlocks.Block(
                keyValues: isInMemory ? [] : absent(.keyValues, parts.map(\.layer)),
                states: absent(.state, stateParts.map(\.layer)))
        }
    }

    /// The files that the disk lacks for layers that ran elsewhere. Some may exist nowhere, since
    /// states are saved at few blocks.
    func missing(ofLayers layers: [Int], shape: ModelShape) -> [Digest] {
        guard !isRefused else { return [] }
        let kinds: [Kind] = shape.hasRecurrentState ? [.keyValues, .state] : [.keyValues]
        var names: [Digest] = []
        for block in 0..<savedCount where names.count < Limits.blockNameCount {
            for kind in kinds {
                names += layers.map { file(kind, layer: $0, block: block).name }
                    .filter { !disk.touch($0, at: usedAt, block: block) }
            }
        }
        return Array(names.prefix(Limits.blockNameCount))
    }

    /// Appends the next block's keys and values to a KV cache. Returns false if there are no more.
    func restoreNext(into cache: RequestKVCache, below limit: Int) -> Bool {
        let (block, skipped) = cache.positionCount.quotientAndRemainder(dividingBy: Self.size)
        let rowCount = min(Self.size - skipped, limit - cache.positionCount)
        guard rowCount > 0, block < secrets.count - 1,
            parts.allSatisfy({ disk.contains(file(.keyValues, layer: $0.layer, block: block).name) }
            )
        else { return false }
        return cache.append(rowCount: rowCount, parts: parts) { part in
            read(part, of: block)?.dropFirst(skipped * part.positionByteCount)
        }
    }

    /// Brings the recurrent state as close to the end of the keys and values as the disk allows.
    func restoreStates(of cache: RequestKVCache) {
        let first = (cache.positionCount - cache.lateRowCount) / Self.size
        for block in (first..<cache.positionCount / Self.size).reversed() {
            let names = stateParts.map { file(.state, layer: $0.layer, block: block).name }
            guard names.allSatisfy({ disk.touch($0, at: usedAt, block: block) }) else { continue }
            let isRestored = cache.restoreStates(at: (block + 1) * Self.size, parts: stateParts) {
                read(file(.state, layer: $0.layer, block: block), byteCount: $0.byteCount, block)
            }
            if isRestored { return }
        }
    }

    private func read(_ part: RequestKVCache.Part, of block: Int) -> [UInt8]? {
        read(
            file(.keyValues, layer: part.layer, block: block),
            byteCount: Self.size * part.positionByteCount, block)
    }

    private func read(_ file: BlockFile, byteCount: Int, _ block: Int) -> [UInt8]? {
        let nonceCount = RandomNonceSealing.nonceByteCount
        let size = nonceCount + byteCount + Sealing.tagByteCount
        let plain = disk.read(file.name, count: size).flatMap { bytes in
            RandomNonceSealing.open(
                Array(bytes.dropFirst(nonceCount)), authenticating: [],
                key: SealingKey(file.key.bytes), nonce: Array(bytes.prefix(nonceCount)))
        }
        // A file that exists but can't be read counts as damaged.
        if plain?.count == byteCount || !disk.contains(file.name) { return plain }
        // A power cut damages many files, and all from here on are about to be computed anyway.
        for later in block..<secrets.count - 1 {
            for part in parts {
                disk.remove(self.file(.keyValues, layer: part.layer, block: later).name)
            }
            for part in stateParts {
                disk.remove(self.file(.state, layer: part.layer, block: later).name)
            }
        }
        return nil
    }
}
