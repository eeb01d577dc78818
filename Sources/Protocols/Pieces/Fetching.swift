internal import Identity
public import Primitives
public import Wire

/// How this node gets manifests and pieces from others.
extension PieceCore {
    /// Asks peers for a manifest, three at a time; ends in `manifestArrived` with the first that is
    /// authentic, or `manifestMissing`. Peers asked earlier for the same query stay asked.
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

    /// Fetches a piece from any of `sources`. `presentChunks` lie verified on the disk already, and
    /// `knownChunkDigests` is the list kept from an earlier try. A piece that is being fetched
    /// gains sources.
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
        // Every node begins elsewhere, so that those who fetch together do not queue for one chunk.
        pending.shuffle(using: &random)
        var fetch = Fetch(piece: piece, pending: pending, missingCount: pending.count)
        if let known = knownChunkDigests, piece.matches(chunkDigests: known) {
            fetch.digests = known
        }
        fetch.add(sources)
        fetches[piece.root] = fetch
        order.append(piece.root)
        pump(at: now, into: &outgoing)
    }

    /// Chunks of a piece that are still to come; nil where it is not being fetched.
    public func missingChunkCount(of root: Digest) -> Int? { fetches[root]?.missingCount }

    /// More peers that may have a piece. Nothing happens where it is not being fetched.
    public mutating func addSources(
        _ peers: [NodeID], for root: Digest, at now: Instant, into outgoing: inout MessageQueue
    ) {
        fetches.update(root) { $0.add(peers) }
        pump(at: now, into: &outgoing)
    }

    /// Stops fetching a piece; what was stored stays stored, and no event follows.
    public mutating func cancel(root: Digest) {
        fetches.remove(root)
        order.removeAll { $0 == root }
        for number in requests.keys {
            guard let request = requests[number], request.root == root else { continue }
            endRequest(number)
        }
    }

    // MARK: requests

    /// Sends every request that may be sent now, the earliest wanted piece first.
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

    /// Whether there is room for one more request.
    private var mayAsk: Bool {
        let limit = isYielding ? PieceSettings.yieldingRequestCount : Limits.pieceRequestCount
        return requests.count < limit && budget.hasRoom(beside: requests.count + reads.count)
    }

    /// The nearest source that may be asked now and has not its full number of requests, so that
    /// many chunks come from several at once; who was silent comes behind all who were not. Nil
    /// where there is none, and then it is noted when to look again.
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

    /// Nobody can be asked: waits for a while, because new sources may be announced.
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

    /// The request needs no answer any more.
    mutating func endRequest(_ number: UInt32) {
        guard let request = requests.remove(number) else { return }
        let load = (loads[request.peer] ?? 1) - 1
        loads[request.peer] = load > 0 ? load : nil
    }

    /// The request came to nothing: what it asked for is to be asked for again.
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

    /// Asks the next peers for a manifest; ends the search where nobody is left.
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

    /// The source sent something else than the digest says: it is not asked again for ten minutes.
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

    /// The request that a reply belongs to; nil where this peer was not asked that.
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

/// Somebody who may have a piece.
struct Source: Sendable {
    /// Its place among the sources, the nearest first.
    var rank = 0
    /// In a row; an answer sets both to zero.
    var silenceCount = 0
    var refusalCount = 0
    var restUntil = Instant.origin
}

/// A piece on its way here.
struct Fetch: Sendable {
    let piece: PieceEntry
    /// Nil until a list came that the root commits to.
    var digests: [Digest]?
    var isListAsked = false
    /// Chunks to ask for, the next one last.
    var pending: [Int]
    /// Chunks that were not given to the shell yet.
    var missingCount: Int
    var sources = OrderedTable<NodeID, Source>()
    /// Since when nobody is left to ask.
    var sourcelessSince: Instant?

    /// Takes sources in, nearest first; the order of the latest list counts.
    mutating func add(_ peers: [NodeID]) {
        for (rank, peer) in peers.enumerated() {
            if sources[peer] == nil {
                guard sources.count < Limits.sourcesPerFetch else { continue }
                sources[peer] = Source()
            }
            sources.update(peer) { $0.rank = rank }
        }
    }

    /// The source answered.
    mutating func noteAnswer(_ peer: NodeID) {
        sources.update(peer) { source in
            let rank = source.rank
            source = Source()
            source.rank = rank
        }
    }

    /// The source has sent as many bytes as its owner allows.
    mutating func restOverBudget(_ peer: NodeID, at now: Instant) {
        sources.update(peer) { $0.restUntil = now + PieceSettings.budgetRest }
    }

    /// The source did not answer, or was busy; it is given up where that happens too often.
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

/// A manifest that is looked for.
struct ManifestFetch: Sendable {
    let query: ManifestQuery
    /// Whom to ask yet, the next one first.
    var peers: [NodeID]
    var askedCount = 0
}

/// A request that waits for its reply.
struct PieceRequest: Sendable {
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
    /// The piece that the request is for; nil for a manifest.
    var root: Digest? {
        switch purpose {
        case .manifest: nil
        case .list(let root), .chunk(let root, _): root
        }
    }
}
