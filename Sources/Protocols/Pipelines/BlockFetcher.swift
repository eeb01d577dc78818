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
public struct BlockFetcher: Sendable {
    public enum Event: Hashable, Sendable {
        case store(name: Digest, bytes: [UInt8])
        /// Nothing more will come for a request.
        case ended(RequestID)
    }

    private struct Fetch: Sendable {
        let request: RequestID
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

    private var fetches = OrderedTable<UInt32, Fetch>()
    private var nextNumber: UInt32 = 1

    public init() {}

    public var nextDeadline: Instant { fetches.values.reduce(.never) { min($0, $1.deadline) } }

    public mutating func begin(
        _ missing: MissingBlocks, for request: RequestID, from peers: [NodeID], at now: Instant,
        into outgoing: inout MessageQueue
    ) -> [Event] {
        guard !peers.isEmpty, fetches.count < Self.fetchCount else { return [.ended(request)] }
        let question = BlockMessage.askBlocks(nextNumber, names: missing.names).encoded
        for peer in peers { outgoing.send(question, to: peer) }
        // A long prompt is worth a longer wait for a sleeping disk.
        let wait = min(missing.layerTime * missing.names.count / 50, Self.answerTime * 10)
        fetches[nextNumber] = Fetch(
            request: request, missing: missing, limit: now + Limits.blockRestoreTime,
            deadline: now + max(wait, Self.answerTime), awaited: peers)
        nextNumber &+= 1
        return []
    }

    public mutating func cancel(_ request: RequestID) {
        fetches.removeAll { $1.request == request }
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
            return isWhole ? [.store(name: name, bytes: bytes)] + ask(number, into: &outgoing) : []
        case .askBlocks, .askBlock, .eraseBlocks: return []
        }
    }

    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) -> [Event] {
        zip(fetches.keys, fetches.values).filter { $1.deadline <= now }.flatMap { number, fetch in
            fetch.awaited.isEmpty ? end(number) : download(number, at: now, into: &outgoing)
        }
    }

    private mutating func download(
        _ number: UInt32, at now: Instant, into outgoing: inout MessageQueue
    ) -> [Event] {
        fetches.update(number) { fetch in
            (fetch.awaited, fetch.deadline) = ([], now + Self.startTime)
            fetch.queue = fetch.missing.useful { fetch.sources[$0] != nil }[...]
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
        fetches.remove(number).map { [.ended($0.request)] } ?? []
    }
}
