internal import Identity
public import Primitives
public import Wire

/// Downloading manifests and pieces from peers.
extension PieceCore {
    /// Requests a manifest from up to three peers at a time. Emits `manifestArrived` for the first
    /// authentic one, or `manifestMissing`. If the same query is already running, the peers are
    /// added to it.
    public mutating func findManifest(
        _ query: ManifestQuery, from peers: [NodeID], at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number: UInt64
        if let index = searches.values.firstIndex(where: { $0.query == query }) {
            number = searches.keys[index]
            searches.update(at: index) { search in
                let more = peers.filter { !search.peers.contains($0) }
                search.peers = Array((search.peers + more).prefix(Limits.sourcesPerFetch))
            }
        } else {
            guard searches.count < Limits.manifestQueryCount else {
                emit(.manifestMissing(query))
                return
            }
            number = nextSearch
            nextSearch += 1
            searches[number] = ManifestFetch(
                query: query, peers: Array(peers.prefix(Limits.sourcesPerFetch)))
        }
        search(number, at: now, into: &outgoing)
    }

    /// Downloads a model piece from any of the peers in `sources`. `presentChunks` are already
    /// verified and on disk, and `knownChunkDigests` is the list of chunk digests from an earlier
    /// attempt. If the piece is already being fetched, the peers are added to that download.
    public mutating func fetch(
        _ piece: PieceEntry, from sources: [NodeID], knownChunkDigests: [Digest]?,
        presentChunks: [Int], at now: Instant, into outgoing: inout MessageQueue
    ) {
        if fetches.contains(piece.root) {
            addSources(sources, for: piece.root, at: now, into: &outgoing)
            return
        }
        let limit = UInt64(Limits.chunksPerPiece * Limits.chunkByteCount)
        guard piece.byteCount <= limit, piece.byteCount > 0, fetches.count < Limits.fetchCount
        else {
            emit(.fetchFailed(root: piece.root, .overLimit))
            return
        }
        var isPresent = Array(repeating: false, count: piece.chunkCount)
        for index in presentChunks {
            precondition(isPresent.indices.contains(index), "no such chunk in this piece")
            isPresent[index] = true
        }
        var pending = isPresent.indices.filter { !isPresent[$0] }
        guard !pending.isEmpty else {
            emit(.pieceComplete(root: piece.root))
            return
        }
        // Chunks are taken from the end, and so in the file's order, which spares hard disks seeks.
        pending.reverse()
        var fetch = Fetch(piece: piece, pending: pending, missingCount: pending.count)
        if let known = knownChunkDigests, piece.matches(chunkDigests: known) {
            fetch.digests = known
        }
        fetch.add(sources)
        fetches[piece.root] = fetch
        order.append(piece.root)
        pump(at: now, into: &outgoing)
    }

    /// The number of chunks still missing from a piece; nil if it is not being fetched.
    public func missingChunkCount(of root: Digest) -> Int? { fetches[root]?.missingCount }

    /// Adds peers from which a model piece may be downloaded. Does nothing unless the piece is
    /// being fetched.
    public mutating func addSources(
        _ peers: [NodeID], for root: Digest, at now: Instant, into outgoing: inout MessageQueue
    ) {
        fetches.update(root) { $0.add(peers) }
        pump(at: now, into: &outgoing)
    }

    /// Stops fetching a piece without emitting an event. Stored chunks are kept.
    public mutating func cancel(root: Digest) {
        fetches.remove(root)
        order.removeAll { $0 == root }
        for number in requests.keys {
            guard let request = requests[number], request.root == root else { continue }
            endRequest(number)
        }
    }

    // MARK: requests

    /// Sends as many download requests for chunks of model pieces as the limits allow, starting
    /// with the piece that was requested first.
    mutating func pump(at now: Instant, into outgoing: inout MessageQueue) {
        nextPumpAt = .never
        for root in order {
            guard mayAsk else { return }
            pump(root, at: now, into: &outgoing)
        }
    }

    private mutating func pump(_ root: Digest, at now: Instant, into outgoing: inout MessageQueue) {
        while mayAsk, let fetch = fetches[root] {
            let wantsList = fetch.digests == nil
            let index = fetch.pending.last
            if wantsList ? fetch.isListAsked : index == nil { return }
            guard let peer = chooseSource(root, at: now) else { return }
            if wantsList {
                fetches.update(root) { $0.isListAsked = true }
                let number = begin(
                    .list(root: root), at: peer, timeout: PieceSettings.chunkTimeout, now)
                outgoing.send(PieceMessage.askChunkList(number, root: root).encoded, to: peer)
            } else if let index {
                fetches.update(root) { $0.pending.removeLast() }
                let purpose = PieceRequest.Purpose.chunk(root: root, index: index)
                let number = begin(purpose, at: peer, timeout: PieceSettings.chunkTimeout, now)
                let message = PieceMessage.askChunk(number, root: root, index: index)
                outgoing.send(message.encoded, to: peer)
            }
        }
    }

    /// Whether the disk, the concurrency limit and the data allowance permit one more download
    /// request for a model chunk.
    private var mayAsk: Bool {
        guard !isDiskBehind else { return false }
        let limit = isYielding ? PieceSettings.yieldingRequestCount : Limits.pieceRequestCount
        return requests.count < limit && budget.hasRoom(beside: requests.count + reads.count)
    }

    /// Chooses the peer to ask next for part of a model piece: the nearest available one that is
    /// below its request limit, which spreads a large download over several peers. Those that have
    /// timed out come last. If there is none, schedules the next attempt and returns nil.
    private mutating func chooseSource(_ root: Digest, at now: Instant) -> NodeID? {
        guard let fetch = fetches[root] else { return nil }
        var (best, bestOrder, usableCount) = (NodeID?.none, (Int.max, Int.max), 0)
        for index in fetch.sources.keys.indices {
            let (id, source) = (fetch.sources.keys[index], fetch.sources.values[index])
            if let until = bans[id], until > now { continue }
            usableCount += 1
            guard source.restUntil <= now else {
                nextPumpAt = min(nextPumpAt, source.restUntil)
                continue
            }
            let order = (source.silenceCount, source.rank)
            guard loads[id] ?? 0 < Limits.requestsPerSource, order < bestOrder else { continue }
            (best, bestOrder) = (id, order)
        }
        if usableCount == 0 {
            waitForSources(root, fetch, at: now)
        } else if fetch.sourcelessSince != nil {
            fetches.update(root) { $0.sourcelessSince = nil }
        }
        return best
    }

    /// Handles a piece download that has no peer left to fetch from: waits a while for new ones,
    /// then fails it.
    private mutating func waitForSources(_ root: Digest, _ fetch: Fetch, at now: Instant) {
        let since = fetch.sourcelessSince ?? now
        fetches.update(root) { $0.sourcelessSince = since }
        let end = since + PieceSettings.fetchPatience
        guard end <= now else {
            nextPumpAt = min(nextPumpAt, end)
            return
        }
        cancel(root: root)
        emit(.fetchFailed(root: root, .noSources))
    }

    private mutating func begin(
        _ purpose: PieceRequest.Purpose, at peer: NodeID, timeout: Interval, _ now: Instant
    ) -> UInt32 {
        let number = nextRequest
        nextRequest &+= 1
        requests[number] = PieceRequest(
            peer: peer, purpose: purpose, askedAt: now, deadline: now + timeout)
        loads[peer] = (loads[peer] ?? 0) + 1
        return number
    }

    /// Forgets a piece transfer request that no longer needs a reply, which frees its slot at that
    /// peer.
    mutating func endRequest(_ number: UInt32) {
        guard let request = requests.remove(number) else { return }
        let load = (loads[request.peer] ?? 1) - 1
        loads[request.peer] = load > 0 ? load : nil
    }

    /// Removes a failed download request, and queues the chunk, digest list or manifest that it
    /// asked for to be requested again.
    mutating func abandon(_ number: UInt32, at now: Instant, into outgoing: inout MessageQueue) {
        guard let request = requests[number] else { return }
        endRequest(number)
        switch request.purpose {
        case .list(let root): fetches.update(root) { $0.isListAsked = false }
        case .chunk(let root, let index): fetches.update(root) { $0.pending.append(index) }
        case .manifest(let number):
            searches.update(number) { $0.askedCount -= 1 }
            search(number, at: now, into: &outgoing)
        }
    }

    /// Asks the next peers for a manifest, and ends the search if none are left.
    mutating func search(_ number: UInt64, at now: Instant, into outgoing: inout MessageQueue) {
        while var search = searches[number], search.askedCount < 3, !search.peers.isEmpty {
            let peer = search.peers.removeFirst()
            let isBanned = bans[peer].map { $0 > now } ?? false
            search.askedCount += isBanned ? 0 : 1
            searches[number] = search
            if isBanned { continue }
            let purpose = PieceRequest.Purpose.manifest(search: number)
            let request = begin(purpose, at: peer, timeout: PieceSettings.manifestTimeout, now)
            outgoing.send(PieceMessage.askManifest(request, search.query).encoded, to: peer)
        }
        if let search = searches[number], search.askedCount == 0 {
            searches.remove(number)
            emit(.manifestMissing(search.query))
        }
    }

    /// Bans a peer as a download source for ten minutes, because the model data that it sent failed
    /// verification.
    mutating func ban(_ peer: NodeID, at now: Instant, into outgoing: inout MessageQueue) {
        counters.wrongAnswers += 1
        bans.removeAll { $1 <= now }
        if bans.count >= Limits.bannedSourceCount {
            let first = bans.keys.indices.min { bans.values[$0] < bans.values[$1] }
            if let first { bans.remove(bans.keys[first]) }
        }
        bans[peer] = now + PieceSettings.sourceBan
        for number in requests.keys where requests[number]?.peer == peer {
            abandon(number, at: now, into: &outgoing)
        }
    }

    // MARK: replies

    /// The pending piece transfer request that a reply belongs to; nil if the reply was not
    /// expected from this peer.
    private mutating func request(_ number: UInt32, from peer: NodeID) -> PieceRequest? {
        guard let request = requests[number], request.peer == peer else {
            counters.repliesUnexpected += 1
            return nil
        }
        return request
    }

    mutating func take(
        _ manifest: SignedManifest, _ number: UInt32, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let request = request(number, from: peer) else { return }
        guard case .manifest(let searchNumber) = request.purpose,
            let search = searches[searchNumber],
            search.query.isAnswered(by: manifest.manifest), manifest.isAuthentic(suite: suite)
        else {
            ban(peer, at: now, into: &outgoing)
            pump(at: now, into: &outgoing)
            return
        }
        searches.remove(searchNumber)
        for other in requests.keys {
            if case .manifest(searchNumber) = requests[other]?.purpose { endRequest(other) }
        }
        emit(.manifestArrived(manifest))
        pump(at: now, into: &outgoing)
    }

    mutating func take(
        _ digests: [Digest], of root: Digest, _ number: UInt32, from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let request = request(number, from: peer) else { return }
        if case .list(root) = request.purpose, let fetch = fetches[root],
            fetch.piece.matches(chunkDigests: digests)
        {
            endRequest(number)
            fetches.update(root) { $0.digests = digests }
            noteAnswer(peer, root)
            emit(.chunkListArrived(root: root, digests))
        } else {
            ban(peer, at: now, into: &outgoing)
        }
        pump(at: now, into: &outgoing)
    }

    mutating func take(
        _ bytes: [UInt8], of root: Digest, _ index: Int, _ number: UInt32, from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let request = request(number, from: peer) else { return }
        budget.spend(bytes.count)
        guard case .chunk(root, index) = request.purpose, let fetch = fetches[root],
            let digests = fetch.digests, bytes.count == fetch.piece.byteCount(ofChunk: index),
            Digest.of(bytes, for: .chunk) == digests[index]
        else {
            ban(peer, at: now, into: &outgoing)
            pump(at: now, into: &outgoing)
            return
        }
        endRequest(number)
        noteAnswer(peer, root)
        counters.chunksFetched += 1
        counters.bytesFetched += UInt64(bytes.count)
        fetches.update(root) { $0.missingCount -= 1 }
        emit(.storeChunk(root: root, index: index, bytes: bytes))
        if fetches[root]?.missingCount == 0 {
            fetches.remove(root)
            order.removeAll { $0 == root }
            emit(.pieceComplete(root: root))
        }
        pump(at: now, into: &outgoing)
    }

    private mutating func noteAnswer(_ peer: NodeID, _ root: Digest) {
        fetches.update(root) { $0.noteAnswer(peer) }
    }

    mutating func takeRefusal(
        _ reason: PieceRefusal, _ number: UInt32, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard let request = request(number, from: peer) else { return }
        counters.refusalsMet += 1
        if let root = request.root {
            fetches.update(root) { fetch in
                switch reason {
                case .absent: fetch.sources.remove(peer)
                case .busy: fetch.rest(peer, isSilence: false, at: now)
                case .overBudget: fetch.restOverBudget(peer, at: now)
                }
            }
        }
        abandon(number, at: now, into: &outgoing)
        pump(at: now, into: &outgoing)
    }
}

/// A piece download's record of one peer that may have the piece: its proximity, failures and
/// backoff.
struct Source: Sendable {
    /// A peer's rank by proximity among those from which a piece can be downloaded; 0 is the
    /// nearest.
    var rank = 0
    /// The number of consecutive download requests to a peer that timed out, and that it refused. A
    /// successful reply resets both.
    var silenceCount = 0
    var refusalCount = 0
    var restUntil = Instant.origin
}

/// The state of one model piece's download from peers.
struct Fetch: Sendable {
    let piece: PieceEntry
    /// The digests of the chunks of a piece being downloaded; nil until a list that matches the
    /// piece's root hash has arrived.
    var digests: [Digest]?
    var isListAsked = false
    /// The indices of a model piece's chunks that are still to be requested, with the next one
    /// last.
    var pending: [Int]
    /// The number of a model piece's chunks that have not yet been downloaded and handed to the
    /// driver to store.
    var missingCount: Int
    var sources = OrderedTable<NodeID, Source>()
    /// Since when a piece download has had no usable peer to fetch from; nil while it has one.
    var sourcelessSince: Instant?

    /// Adds peers from which a piece can be downloaded, listed nearest first. The latest list
    /// determines their order of preference.
    mutating func add(_ peers: [NodeID]) {
        for (rank, peer) in peers.enumerated() {
            if sources[peer] == nil {
                guard sources.count < Limits.sourcesPerFetch else { continue }
                sources[peer] = Source()
            }
            sources.update(peer) { $0.rank = rank }
        }
    }

    /// Resets a piece download's backoff and failure counts for a peer that has replied.
    mutating func noteAnswer(_ peer: NodeID) {
        sources.update(peer) { source in
            let rank = source.rank
            source = Source()
            source.rank = rank
        }
    }

    /// Makes a piece download back off from a peer that has reached its owner's data limit.
    mutating func restOverBudget(_ peer: NodeID, at now: Instant) {
        sources.update(peer) { $0.restUntil = now + PieceSettings.budgetRest }
    }

    /// Makes a piece download back off from a peer that timed out or was busy, and drops the peer
    /// if that happens too often.
    mutating func rest(_ peer: NodeID, isSilence: Bool, at now: Instant) {
        guard var source = sources[peer] else { return }
        source.silenceCount += isSilence ? 1 : 0
        source.refusalCount += isSilence ? 0 : 1
        source.restUntil = now + (isSilence ? PieceSettings.silenceRest : PieceSettings.busyRest)
        let isGivenUp =
            source.silenceCount >= PieceSettings.silencesPerSource
            || source.refusalCount >= PieceSettings.refusalsPerSource
        sources[peer] = isGivenUp ? nil : source
    }
}

/// The state of one search among peers for a model's manifest.
struct ManifestFetch: Sendable {
    let query: ManifestQuery
    /// The peers that have yet to be asked for a model's manifest, in order.
    var peers: [NodeID]
    var askedCount = 0
}

/// An outgoing request for a model manifest or part of a piece that is awaiting its reply.
struct PieceRequest: Sendable {
    /// What a piece transfer request asks for: a manifest, a piece's list of chunk digests, or one
    /// chunk.
    enum Purpose: Sendable {
        case manifest(search: UInt64)
        case list(root: Digest)
        case chunk(root: Digest, index: Int)
    }

    var peer: NodeID
    var purpose: Purpose
    var askedAt: Instant
    var deadline: Instant
}

extension PieceRequest {
    /// The root hash of the model piece that a download request is for; nil if it asks for a
    /// manifest.
    var root: Digest? {
        switch purpose {
        case .manifest: nil
        case .list(let root), .chunk(let root, _): root
        }
    }
}
