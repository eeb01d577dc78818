internal import Identity
public import Primitives
public import Wire

/// What others may have from this node: manifests, and pieces chunk by chunk.
extension PieceCore {
    // MARK: offers

    /// A manifest that others may have from us. The caller checked it.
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

    /// An authentic manifest of a model that nobody here asked for: others may have it too, until
    /// enough newer ones replace it. They have a limit of their own, so that a peer that names many
    /// models displaces none that this node offers.
    public mutating func keepHeard(_ manifest: SignedManifest) {
        let digest = manifest.manifest.digest
        guard !manifests.contains(digest) else { return }
        if heardManifests.count >= Limits.heardManifestCount {
            manifests.remove(heardManifests.removeFirst())
        }
        offer(manifest)
        if manifests.contains(digest) { heardManifests.append(digest) }
    }

    /// A whole piece on our disk.
    public mutating func offer(root: Digest, chunkCount: Int) {
        precondition(chunkCount > 0)
        let isRoom = offers.count < Limits.offeredPieceCount
        guard isRoom || offers.contains(root), chunkCount <= Limits.chunksPerPiece else {
            counters.offersDropped += 1
            return
        }
        offers[root] = chunkCount
    }

    /// The piece is no longer on our disk; reads under way are answered as the shell answers them.
    public mutating func withdraw(root: Digest) { offers.remove(root) }

    public mutating func withdraw(manifest digest: Digest) {
        manifests.remove(digest)
        heardManifests.removeAll { $0 == digest }
    }

    public func manifest(_ digest: Digest) -> SignedManifest? { manifests[digest] }

    /// Every offered manifest of a model of this name, in order of digest.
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

    /// The shell's answer to `readChunk`; nil where the chunk could not be read. Answers to reads
    /// of peers that are gone are dropped.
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

    /// The shell was told to keep the chunk list of a piece that is being fetched. It is to read
    /// the list again under this token: if it is not there, the disk has no room, and the piece is
    /// given up before its bytes travel for nothing.
    public mutating func checkList(of root: Digest) -> ReadToken {
        let token = ReadToken(number: nextToken)
        nextToken += 1
        listChecks[token] = root
        return token
    }

    /// The shell's answer to `readChunkList`; nil where the list could not be read.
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

/// A read that the shell was asked for.
struct PieceRead: Sendable {
    var asker: NodeID
    var request: UInt32
    var root: Digest
    /// Nil for the list of chunks.
    var index: Int?
}
