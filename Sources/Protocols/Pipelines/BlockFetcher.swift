public import Primitives
internal import Wire

/// The files that a stage lacks for the next blocks of a prompt.
public struct MissingBlocks: Hashable, Sendable {
    public struct Block: Hashable, Sendable {
        public var keyValues: [Digest]
        /// The recurrent states at the block's end, which only the last restored block needs.
        public var states: [Digest]

        public init(keyValues: [Digest], states: [Digest]) {
            (self.keyValues, self.states) = (keyValues, states)
        }
    }

    public var blocks: [Block]
    /// How long the stage takes to compute one layer of a block.
    public var layerTime: Interval

    public init(_ blocks: [Block], layerTime: Interval) {
        (self.blocks, self.layerTime) = (blocks, layerTime)
    }

    public var names: [Digest] { blocks.flatMap { $0.keyValues + $0.states } }

    /// The files that give the longest prefix, out of those that can be had.
    func useful(_ isHeld: (Digest) -> Bool) -> [Digest] {
        let run = blocks.prefix { $0.keyValues.allSatisfy(isHeld) }
        guard let last = run.lastIndex(where: { $0.states.allSatisfy(isHeld) }) else { return [] }
        return run[...last].flatMap(\.keyValues) + run[last].states
    }
}

/// Downloads files of other computers' disk caches, for as long as that beats computing them.
/// While the node runs no stage, it also copies the files that a later request is likely to need.
public struct BlockFetcher: Sendable {
    public enum Event: Hashable, Sendable {
        case store(name: Digest, bytes: [UInt8])
        /// Nothing more will come for a request.
        case ended(RequestID)
    }

    private struct Fetch: Sendable {
        /// The request that waits for the files, or nil for a copy.
        let request: RequestID?
        let missing: MissingBlocks
        let limit: Instant
        var deadline: Instant
        /// The peers that have yet to say what they hold.
        var awaited: [NodeID]
        var sources: [Digest: NodeID] = [:]
        var queue: ArraySlice<Digest> = []
        var arriving = OrderedTable<Digest, [UInt8]>()
    }

    /// The most fetches, and the most files that each has in flight.
    private static let (fetchCount, windowCount) = (4, 4)
    private static let (answerTime, startTime) = (Interval.seconds(1), Interval.seconds(3))

    /// The other stages of a finished request save their last files within this time.
    private static let copyDelay = Interval.seconds(1)
    /// A copy ends when its files take longer than this on average, or when its time is up.
    private static let copyFileTime = Interval.seconds(5)
    private static let copyTime = Interval.minutes(30)

    private var fetches = OrderedTable<UInt32, Fetch>()
    /// The files to copy, oldest first, and the peers to ask for them.
    private var wanted: [Digest] = []
    private var wantedFrom: [NodeID] = []
    /// The files that any fetch has stored meanwhile, which need no copy.
    private var arrived: Set<Digest> = []
    private var copyAt = Instant.never
    private var nextNumber: UInt32 = 1

    public init() {}

    public var nextDeadline: Instant {
        fetches.values.map(\.deadline).min() ?? (wanted.isEmpty ? .never : copyAt)
    }

    public mutating func begin(
        _ missing: MissingBlocks, for request: RequestID, from peers: [NodeID], at now: Instant,
        into outgoing: inout MessageQueue
    ) -> [Event] {
        guard !peers.isEmpty, fetches.count < Self.fetchCount else { return [.ended(request)] }
        start(missing, for: request, from: peers, at: now, into: &outgoing)
        return []
    }

    private mutating func start(
        _ missing: MissingBlocks, for request: RequestID?, from peers: [NodeID], at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let question = BlockMessage.askBlocks(nextNumber, names: missing.names).encoded
        for peer in peers { outgoing.send(question, to: peer) }
        // A long prompt is worth a longer wait for a sleeping disk.
        let wait = min(missing.layerTime * missing.names.count / 50, Self.answerTime * 10)
        fetches[nextNumber] = Fetch(
            request: request, missing: missing,
            limit: now + (request == nil ? Self.copyTime : Limits.blockRestoreTime),
            deadline: now + max(wait, Self.answerTime), awaited: peers)
        nextNumber &+= 1
    }

    /// Adds files to copy. Beyond `Limits.blockNameCount`, the oldest are given up.
    public mutating func copy(_ names: [Digest], from peers: [NodeID]) {
        guard !peers.isEmpty else { return }
        let old = Set(names).union(exchange(&arrived, with: []))
        wanted = (wanted.filter { !old.contains($0) } + names).suffix(Limits.blockNameCount)
        wantedFrom = peers
    }

    /// Interrupts copying, which would delay the new stage's steps.
    public mutating func stageOpened() {
        fetches.removeAll { $1.request == nil }
        copyAt = .never
    }

    public mutating func stageClosed(_ request: RequestID, isLast: Bool, at now: Instant) {
        fetches.removeAll { $1.request == request }
        if isLast { copyAt = now + Self.copyDelay }
    }

    /// Gives up all copies, because the cache is being erased.
    public mutating func cancelCopies() {
        fetches.removeAll { $1.request == nil }
        wanted = []
    }

    public mutating func receive(
        _ message: BlockMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> [Event] {
        switch message {
        case .blocksHeld(let number, let bits):
            guard var fetch = fetches[number], fetch.awaited.contains(peer) else { return [] }
            fetch.awaited.removeAll { $0 == peer }
            for (name, isHeld) in zip(fetch.missing.names, bits) where isHeld {
                fetch.sources[name] = fetch.sources[name] ?? peer
            }
            fetches[number] = fetch
            return fetch.awaited.isEmpty ? download(number, at: now, into: &outgoing) : []
        case .blockPart(let number, let name, let part):
            guard var fetch = fetches[number], fetch.sources[name] == peer,
                let bytes = fetch.arriving.remove(name).map({ $0 + part })
            else { return [] }
            guard (1...Limits.blockFileByteCount).contains(bytes.count) else { return end(number) }
            fetch.deadline = min(fetch.deadline + fetch.missing.layerTime, fetch.limit)
            let isWhole = part.count < Limits.blockPartByteCount
            if !isWhole {
                fetch.arriving[name] = bytes
                let next = BlockMessage.askBlock(number, name: name, offset: bytes.count)
                outgoing.send(next.encoded, to: peer)
            }
            fetches[number] = fetch
            if isWhole, !wanted.isEmpty, arrived.count < Limits.blockNameCount {
                arrived.insert(name)
            }
            return isWhole ? [.store(name: name, bytes: bytes)] + ask(number, into: &outgoing) : []
        case .askBlocks, .askBlock, .eraseBlocks: return []
        }
    }

    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) -> [Event] {
        if fetches.isEmpty, copyAt <= now {
            let stored = exchange(&arrived, with: [])
            wanted.removeAll(where: stored.contains)
            guard !wanted.isEmpty else { return [] }
            let files = MissingBlocks(
                [.init(keyValues: wanted, states: [])], layerTime: Self.copyFileTime)
            start(files, for: nil, from: wantedFrom, at: now, into: &outgoing)
        }
        return zip(fetches.keys, fetches.values).filter { $1.deadline <= now }.flatMap {
            number, fetch in
            fetch.awaited.isEmpty ? end(number) : download(number, at: now, into: &outgoing)
        }
    }

    private mutating func download(
        _ number: UInt32, at now: Instant, into outgoing: inout MessageQueue
    ) -> [Event] {
        fetches.update(number) { fetch in
            (fetch.awaited, fetch.deadline) = ([], now + Self.startTime)
            let isHeld = { [sources = fetch.sources] (name: Digest) in sources[name] != nil }
            let missing = fetch.missing
            fetch.queue =
                (fetch.request == nil ? missing.names.filter(isHeld) : missing.useful(isHeld))[...]
        }
        return ask(number, into: &outgoing)
    }

    private mutating func ask(_ number: UInt32, into outgoing: inout MessageQueue) -> [Event] {
        guard var fetch = fetches[number] else { return [] }
        while fetch.arriving.count < Self.windowCount, let name = fetch.queue.popFirst(),
            let source = fetch.sources[name]
        {
            fetch.arriving[name] = []
            outgoing.send(BlockMessage.askBlock(number, name: name, offset: 0).encoded, to: source)
        }
        fetches[number] = fetch
        return fetch.arriving.isEmpty ? end(number) : []
    }

    private mutating func end(_ number: UInt32) -> [Event] {
        guard let fetch = fetches.remove(number) else { return [] }
        if let request = fetch.request { return [.ended(request)] }
        wanted.removeAll(where: Set(fetch.missing.names).contains)
        return []
    }
}
