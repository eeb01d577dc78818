public import Identity
public import Primitives
internal import Wire

/// A node's part in moving models about: pieces named by their content, chunk by chunk, from
/// whoever has them (Protocol.md).
public struct PieceCore: ~Copyable, MessageCore {
    let suite: CryptoSuite
    var random: SeededRandom
    var manifests = OrderedTable<Digest, SignedManifest>()
    /// Of these, the ones that nobody here asked for, the latest last.
    var heardManifests: [Digest] = []
    var offers = OrderedTable<Digest, Int>()
    var reads = OrderedTable<ReadToken, PieceRead>()
    /// Pieces whose chunk lists are being read again, to learn whether the disk has taken them.
    var listChecks = OrderedTable<ReadToken, Digest>()
    var fetches = OrderedTable<Digest, Fetch>()
    /// Roots in the order in which they were asked for: the order in which they are fetched.
    var order: [Digest] = []
    var searches = OrderedTable<UInt64, ManifestFetch>()
    var requests = OrderedTable<UInt32, PieceRequest>()
    /// Requests outstanding at each source, over all pieces.
    var loads = OrderedTable<NodeID, Int>()
    var bans = OrderedTable<NodeID, Instant>()
    var budget = PieceBudget()
    /// Requests run on this node: pieces move slowly, so that steps find the line free.
    public var isYielding = false
    var events = Ring<PieceEvent>(capacity: Limits.pieceEventCount)
    var nextRequest: UInt32
    var nextToken: UInt64 = 1
    var nextSearch: UInt64 = 1
    /// When a source may be asked again, or a piece without sources is given up.
    var nextPumpAt = Instant.never
    public internal(set) var counters = PieceCounters()

    public init(suite: CryptoSuite, seed: UInt64) {
        self.suite = suite
        random = SeededRandom(seed: seed)
        nextRequest = UInt32(truncatingIfNeeded: random.next())
    }

    // MARK: messages

    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let message: PieceMessage
        do throws(WireError) {
            message = try PieceMessage(decoding: bytes)
        } catch {
            counters.messagesMalformed += 1
            return
        }
        switch message {
        case .askManifest(let request, let query):
            serve(query, request, to: peer, into: &outgoing)
        case .askChunkList(let request, let root):
            read(root, nil, request, for: peer, into: &outgoing)
        case .askChunk(let request, let root, let index):
            read(root, index, request, for: peer, into: &outgoing)
        case .manifest(let number, let manifest):
            take(manifest, number, from: peer, at: now, into: &outgoing)
        case .chunkList(let number, let root, let digests):
            take(digests, of: root, number, from: peer, at: now, into: &outgoing)
        case .chunk(let number, let root, let index, let bytes):
            take(bytes, of: root, index, number, from: peer, at: now, into: &outgoing)
        case .refused(let number, let reason):
            takeRefusal(reason, number, from: peer, at: now, into: &outgoing)
        }
    }

    // MARK: what it may cost

    /// How many bytes of pieces may still be taken and given away; nil for any number. What does
    /// not fit waits for the next word.
    public mutating func setBudget(
        byteCount: Int?, at now: Instant, into outgoing: inout MessageQueue
    ) {
        budget.remaining = byteCount
        pump(at: now, into: &outgoing)
    }

    // MARK: time and peers

    /// A peer can't be reached: its requests go to others, and its reads are forgotten.
    public mutating func peerGone(_ id: NodeID, at now: Instant, into outgoing: inout MessageQueue)
    {
        reads.removeAll { $1.asker == id }
        for root in fetches.keys { fetches.update(root) { $0.sources.remove(id) } }
        for number in requests.keys where requests[number]?.peer == id {
            abandon(number, at: now, into: &outgoing)
        }
        pump(at: now, into: &outgoing)
    }

    public var nextDeadline: Instant {
        requests.values.reduce(nextPumpAt) { min($0, $1.deadline) }
    }

    public mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        fire(at: now, paths: { _ in nil }, into: &outgoing)
    }

    /// - Parameter paths: a source whose data is still arriving is slow, not silent.
    public mutating func fire(at now: Instant, paths: PathLookup, into outgoing: inout MessageQueue)
    {
        for number in requests.keys {
            guard let request = requests[number], request.deadline <= now else { continue }
            let lastData = paths(request.peer)?.bulkReceivedAt ?? .origin
            let extended = min(
                lastData + PieceSettings.trickleTimeout,
                request.askedAt + PieceSettings.slowChunkTimeout)
            guard lastData <= request.askedAt || extended <= now else {
                requests.update(number) { $0.deadline = extended }
                continue
            }
            counters.requestsMissed += 1
            if let root = request.root {
                fetches.update(root) { $0.rest(request.peer, isSilence: true, at: now) }
            }
            abandon(number, at: now, into: &outgoing)
        }
        pump(at: now, into: &outgoing)
    }

    /// The oldest event that was not taken yet.
    public mutating func nextEvent() -> PieceEvent? { events.popFirst() }

    mutating func emit(_ event: PieceEvent) {
        let added = events.append(event)
        precondition(added, "events overflow: the driver must drain between inputs")
    }
}

/// Bytes that pieces may still cost this node's owner, taken and given together.
struct PieceBudget: Sendable {
    /// Nil where there is no limit.
    var remaining: Int?

    mutating func spend(_ byteCount: Int) {
        if let left = remaining { remaining = max(0, left - byteCount) }
    }

    /// Whether another chunk may move beside those on their way here or from here.
    func hasRoom(beside count: Int) -> Bool {
        remaining.map { $0 / Limits.chunkByteCount > count } ?? true
    }
}
