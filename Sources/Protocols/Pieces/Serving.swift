internal import Identity
public import Primitives
public import Wire

/// Serving manifests and pieces to peers.
extension PieceCore {
    // MARK: offers

    /// Offers a manifest to peers. The caller must have verified it.
    public mutating func offer(_ manifest: SignedManifest) {
        let digest = manifest.manifest.digest
        heardManifests.removeAll { $0 == digest }
        let isRoom = manifests.count < Limits.offeredManifestCount
        guard isRoom || manifests.contains(digest) else {
            counters.offersDropped += 1
            return
        }
        manifests[digest] = manifest
    }

    /// Offers an authentic manifest that this node overheard but did not request, until newer ones
    /// evict it. These have their own limit, so that a peer that announces many models cannot
    /// displace this node's own.
    public mutating func keepHeard(_ manifest: SignedManifest) {
        let digest = manifest.manifest.digest
        guard !manifests.contains(digest) else { return }
        if heardManifests.count >= Limits.heardManifestCount {
            manifests.remove(heardManifests.removeFirst())
        }
        offer(manifest)
        if manifests.contains(digest) { heardManifests.append(digest) }
    }

    /// Offers a piece that is complete on this node's disk.
    public mutating func offer(root: Digest, chunkCount: Int) {
        precondition(chunkCount > 0)
        let isRoom = offers.count < Limits.offeredPieceCount
        guard isRoom || offers.contains(root), chunkCount <= Limits.chunksPerPiece else {
            counters.offersDropped += 1
            return
        }
        offers[root] = chunkCount
    }

    /// Stops offering a piece that is no longer on disk. Pending reads complete with whatever the
    /// shell returns.
    public mutating func withdraw(root: Digest) { offers.remove(root) }

    public mutating func withdraw(manifest digest: Digest) {
        manifests.remove(digest)
        heardManifests.removeAll { $0 == digest }
    }

    public func manifest(_ digest: Digest) -> SignedManifest? { manifests[digest] }

    /// All offered manifests with this model name, ordered by digest.
    public func manifests(named name: String) -> [SignedManifest] {
        manifests.values.filter { $0.manifest.name == name }
    }

    // MARK: answers

    mutating func serve(
        _ query: ManifestQuery, _ request: UInt32, to peer: NodeID,
        into outgoing: inout MessageQueue
    ) {
        let found: SignedManifest?
        switch query {
        case .digest(let digest): found = manifests[digest]
        case .name(let name): found = manifests(named: name).first
        }
        guard let found else {
            refuse(.absent, request, to: peer, into: &outgoing)
            return
        }
        outgoing.send(PieceMessage.manifest(request, found).encoded, to: peer, priority: .bulk)
    }

    mutating func read(
        _ root: Digest, _ index: Int?, _ request: UInt32, for peer: NodeID,
        into outgoing: inout MessageQueue
    ) {
        guard let chunkCount = offers[root], (index ?? 0) < chunkCount else {
            refuse(.absent, request, to: peer, into: &outgoing)
            return
        }
        guard budget.hasRoom(beside: requests.count + reads.count) else {
            refuse(.overBudget, request, to: peer, into: &outgoing)
            return
        }
        let ofAsker = reads.values.count { $0.asker == peer }
        let limit = isYielding ? PieceSettings.yieldingRequestCount : Limits.pieceReadCount
        guard reads.count < limit, ofAsker < Limits.requestsPerSource else {
            refuse(.busy, request, to: peer, into: &outgoing)
            return
        }
        let token = ReadToken(number: nextToken)
        nextToken += 1
        reads[token] = PieceRead(asker: peer, request: request, root: root, index: index)
        if let index {
            emit(.readChunk(token, root: root, index: index))
        } else {
            emit(.readChunkList(token, root: root))
        }
    }

    private mutating func refuse(
        _ reason: PieceRefusal, _ request: UInt32, to peer: NodeID,
        into outgoing: inout MessageQueue
    ) {
        counters.requestsRefused += 1
        outgoing.send(PieceMessage.refused(request, reason).encoded, to: peer)
    }

    /// Handles the shell's answer to `readChunk`; `bytes` is nil if the read failed. Reads for
    /// peers that are gone are dropped.
    public mutating func chunkRead(
        _ token: ReadToken, bytes: [UInt8]?, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let read = reads.remove(token) else { return }
        guard let bytes, let index = read.index else {
            refuse(.absent, read.request, to: read.asker, into: &outgoing)
            return
        }
        precondition(bytes.count <= Limits.chunkByteCount)
        counters.chunksServed += 1
        counters.bytesServed += UInt64(bytes.count)
        budget.spend(bytes.count)
        let message = PieceMessage.chunk(read.request, root: read.root, index: index, bytes)
        outgoing.send(message.encoded, to: read.asker, priority: .bulk)
    }

    /// Returns a token under which the shell reads back a chunk list that it was told to store. If
    /// the list is missing, the disk is full, and the fetch fails before any bandwidth is wasted.
    public mutating func checkList(of root: Digest) -> ReadToken {
        let token = ReadToken(number: nextToken)
        nextToken += 1
        listChecks[token] = root
        return token
    }

    /// Handles the shell's answer to `readChunkList`; `digests` is nil if the read failed.
    public mutating func chunkListRead(
        _ token: ReadToken, digests: [Digest]?, at now: Instant, into outgoing: inout MessageQueue
    ) {
        if let root = listChecks.remove(token) {
            guard digests == nil, fetches.contains(root) else { return }
            cancel(root: root)
            emit(.fetchFailed(root: root, .notStored))
            return
        }
        guard let read = reads.remove(token) else { return }
        guard let digests, read.index == nil else {
            refuse(.absent, read.request, to: read.asker, into: &outgoing)
            return
        }
        let message = PieceMessage.chunkList(read.request, root: read.root, digests)
        outgoing.send(message.encoded, to: read.asker, priority: .bulk)
    }
}

/// A pending disk read on behalf of a peer.
struct PieceRead: Sendable {
    var asker: NodeID
    var request: UInt32
    var root: Digest
    /// The chunk index; nil for the chunk list.
    var index: Int?
}
