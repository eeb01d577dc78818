internal import Identity
internal import Primitives

/// A worker's download of an input, from its client or from the worker that the client names.
struct InputDownload: Sendable {
    private(set) var transfer: BlobDownload
    private let client: NodeID
    /// The number of parts to ask for at a time. It stays one with an older client, which does not
    /// limit what all its workers together ask for.
    private var window = 1
    /// Whether the client has said where to get an input, and so expects reports of progress.
    private var isDirected = false

    /// Asks the client for the first part of a task's input.
    init(
        _ reference: BlobReference, for token: TaskToken, at now: Instant, _ out: inout TaskOutput
    ) {
        client = token.client
        transfer = BlobDownload(reference, ticket: token.ticket, from: client, at: now)
        transfer.ask(window: window, &out)
    }

    /// Follows a client's word on where to get an input. Only its first word can be a referral.
    mutating func direct(
        _ digest: Digest, window: Int, to referral: BlobReferral?, _ out: inout TaskOutput
    ) {
        guard digest == transfer.reference.digest else { return }
        if let referral {
            guard !isDirected, referral.partDigests.count == transfer.reference.partCount else {
                return
            }
            out.emit(.referred(referral.source))
        }
        // A client that refers a worker leaves its first request unanswered, and the referral may
        // have been dropped.
        if !isDirected || transfer.peer != client {
            transfer.redirect(to: referral?.source.id ?? client, partDigests: referral?.partDigests)
        }
        (self.window, isDirected) = (window, true)
        transfer.ask(window: window, &out)
    }

    /// Turns to the client if an input was coming from this peer.
    mutating func abandon(_ source: NodeID, _ out: inout TaskOutput) {
        guard source == transfer.peer, source != client else { return }
        window = 1
        transfer.redirect(to: client)
        transfer.ask(window: window, &out)
    }

    mutating func take(
        _ part: [UInt8], of digest: Digest, offset: Int, from peer: NodeID, at now: Instant,
        _ out: inout TaskOutput
    ) -> BlobDownload.Progress {
        guard peer == transfer.peer else { return .ignored }
        let before = transfer.partCount
        let progress = transfer.take(part, of: digest, offset: offset, at: now)
        // If every part was as the client said and the whole is not, the client is at fault.
        if case .failed = progress, peer != client, transfer.partCount == before {
            abandon(peer, &out)
            return .ignored
        }
        if isDirected, transfer.partCount > before {
            out.send(
                .blobProgress(ticket: transfer.ticket, digest, partCount: transfer.partCount),
                to: client)
        }
        if case .advanced = progress { transfer.ask(window: window, &out) }
        return progress
    }
}
