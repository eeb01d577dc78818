internal import Primitives

/// Sends a worker's inputs to the other workers that its clients name, as the parts arrive.
struct BlobForwarder: Sendable {
    /// One peer's download of one blob.
    struct Transfer: Hashable, Sendable {
        let peer: NodeID
        /// The client's ticket for the peer's task.
        let ticket: UInt64
        let digest: Digest
    }

    /// A client's permission to send one of its inputs to one peer, once.
    private struct Grant: Sendable {
        let client: Party
        let transfer: Transfer
        let reference: BlobReference
        var askedParts: Set<Int> = []
        /// The parts that the peer has asked for and that have yet to be sent.
        var waitingParts: [Int] = []
    }

    private var grants: [Grant] = []
    /// The latest requests that no grant covers. A request can overtake its grant.
    private var unmatched: [(transfer: Transfer, offset: Int)] = []
    /// For each network of clients, when what has been forwarded for it will be earned back.
    private var spentUntil = OrderedTable<UInt64, Instant>()

    /// Lets a peer fetch an input that this worker has or is getting.
    mutating func grant(_ transfer: Transfer, of reference: BlobReference, by client: Party) {
        let others = grants.filter { $0.client.peer == client.peer && $0.reference == reference }
        guard others.count < Limits.blobGrantCount,
            !grants.contains(where: { $0.transfer == transfer })
        else { return }
        grants.append(Grant(client: client, transfer: transfer, reference: reference))
        let early = unmatched.filter { $0.transfer == transfer }
        unmatched.removeAll { $0.transfer == transfer }
        for request in early { ask(transfer, offset: request.offset) }
    }

    /// Records a peer's request. One without a grant gets no reply of any kind.
    mutating func ask(_ transfer: Transfer, offset: Int) {
        guard let index = grants.firstIndex(where: { $0.transfer == transfer }) else {
            if unmatched.count == Limits.unmatchedBlobRequestCount { unmatched.removeFirst() }
            return unmatched.append((transfer, offset))
        }
        let part = offset / Limits.blobPartByteCount
        guard part < grants[index].reference.partCount,
            grants[index].askedParts.insert(part).inserted
        else { return }
        grants[index].waitingParts.append(part)
    }

    /// Sends the parts that peers wait for and that have arrived, and forgets the grants for blobs
    /// that are gone.
    ///
    /// - Parameter held: Returns the bytes that have arrived of a client's input, or nil if this
    ///   worker neither has nor fetches it.
    mutating func forward(
        at now: Instant, _ out: inout TaskOutput, held: (NodeID, BlobReference) -> [UInt8]?
    ) {
        for index in grants.indices.reversed() {
            let (client, transfer) = (grants[index].client, grants[index].transfer)
            guard let bytes = held(client.peer, grants[index].reference) else {
                grants.remove(at: index)
                continue
            }
            for part in exchange(&grants[index].waitingParts, with: []) {
                let range = grants[index].reference.range(ofPart: part)
                guard range.upperBound <= bytes.count, charge(client, at: now) else {
                    grants[index].waitingParts.append(part)
                    continue
                }
                out.counters.forwardedBytes += UInt64(range.count)
                out.send(
                    .blobPart(
                        ticket: transfer.ticket, transfer.digest, offset: range.lowerBound,
                        Array(bytes[range])), to: transfer.peer)
            }
        }
    }

    /// Whether a client may have another part forwarded. Without this limit, it could make workers
    /// pass a blob back and forth at almost no cost to itself.
    private mutating func charge(_ client: Party, at now: Instant) -> Bool {
        if !spentUntil.contains(client.network) {
            spentUntil.removeAll { $1 <= now }
            guard spentUntil.count < Limits.taskGrantCount else { return false }
        }
        let end = max(spentUntil[client.network] ?? now, now) + TaskSettings.forwarding.partTime
        guard end.since(now) <= TaskSettings.forwarding.burst else { return false }
        spentUntil[client.network] = end
        return true
    }

    /// Lets a client have more forwarded, because it has fetched this many bytes of a result.
    mutating func credit(_ client: Party, byteCount: Int) {
        let earned =
            TaskSettings.forwarding.partTime * TaskSettings.forwarding.resultFactor * byteCount
            / Limits.blobPartByteCount
        spentUntil.update(client.network) { $0 = $0 - earned }
    }

    /// Stops sending to the peers, and for the clients, that this node no longer works for.
    mutating func revoke(where isUnwanted: (NodeID) -> Bool) {
        grants.removeAll { isUnwanted($0.client.peer) || isUnwanted($0.transfer.peer) }
    }

    /// The clients and peers of all grants.
    var parties: [NodeID] { grants.flatMap { [$0.client.peer, $0.transfer.peer] } }
}
