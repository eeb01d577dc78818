public import MeshNode
import Pieces
import Platform
public import Primitives
import Runtime
public import Wire

/// A state machine that resolves a model name and gets the pieces that a client needs into the
/// store, downloading them from peers if necessary: the embedding and output head, and any private
/// layers.
///
/// It has no clock, disk or socket. The first step is `open`. Each call returns the next step,
/// which the owner performs and reports back.
public struct ModelSearch: Sendable {
    /// An action that the sans-I/O search for a model asks its caller to perform.
    public enum Step: Hashable, Sendable {
        /// Tells the caller of a model search to wait until the search's deadline, or until a peer
        /// replies.
        case wait
        /// Tells the caller of a model search to open the model from the store, and to report any
        /// failure back to the search.
        case open
        /// Tells the caller of a model search to ask peers for a manifest with the model's name.
        case ask
        /// Tells the caller of a model search to download the pieces that the client needs from
        /// peers. `stored` has the status of each piece if the store already knows the model.
        case fetch(SignedManifest, stored: [PieceStatus]?)
        /// Tells the caller of a model search to show the user a line about the download's
        /// progress.
        case report(String)
        case fail(Failure)
    }

    /// The reason why a client could not find or download a model.
    public enum Failure: Hashable, Sendable {
        /// Neither the store nor any peer has the requested model. `stored` lists the models in the
        /// store.
        case unknown(stored: [String])
        /// The requested model is not in the store, and there are no peers to ask for it.
        case noPeers
        /// A model download failed because no peer that has the needed pieces responds.
        case noSource(model: String)
        /// A download of model pieces stopped making progress. `summary` says how much had arrived.
        case stalled(model: String, summary: String)
        /// The requested model only produces embeddings, so it can't generate text.
        case encoder(model: String)
        /// The requested model only reranks documents, so it can't generate text.
        case reranker(model: String)
        case draftHead(model: String)
        case unusable(String)

        /// Whether another peer could have made the search succeed.
        var concernsPeers: Bool {
            switch self {
            case .unknown, .noPeers, .noSource, .stalled: true
            case .encoder, .reranker, .draftHead, .unusable: false
            }
        }
    }

    /// The timeouts for finding a model on the mesh and downloading its pieces.
    public struct Timeouts: Hashable, Sendable {
        /// How long to wait for a peer that knows a model's name, before the model counts as
        /// unknown.
        public var name: Interval
        /// How long a search for a model waits for the client's first peer to connect.
        public var peer: Interval
        /// How long a download of model pieces waits for its next chunk before it counts as
        /// stalled.
        public var part: Interval

        public init(name: Interval, peer: Interval, part: Interval) {
            self.name = name
            self.peer = peer
            self.part = part
        }
    }

    /// The phase of a client's search for a model: opening it from the store, asking peers, or
    /// downloading.
    private enum State: Sendable {
        case opening
        case asking
        case fetching(ModelManifest, FetchProgress)
    }

    public let name: String
    /// The next time at which a search for a model must check its timeouts.
    public private(set) var deadline = Instant.never
    /// The indices of the model pieces whose download has not finished yet.
    private(set) var awaitedPieces: [Int] = []
    /// Whether the download is a hub's, which has timeouts of its own.
    private(set) var isFromHub = false
    private let isAlone: Bool
    private let timeouts: Timeouts
    private var wantedAt: Instant
    private var state = State.opening
    /// The names of the models in the store, which the error lists if the requested one is not
    /// found.
    private var stored: [String] = []

    /// Starts a search for a model by name or digest, first in the store and then on the mesh.
    ///
    /// - Parameter isAlone: whether the client runs without peers.
    public init(_ name: String, isAlone: Bool = false, timeouts: Timeouts, at now: Instant) {
        self.name = name
        self.isAlone = isAlone
        self.timeouts = timeouts
        wantedAt = now
    }

    var isAsking: Bool { if case .asking = state { true } else { false } }

    /// The model being downloaded and its progress, if a download is active.
    public var fetched: (model: ModelManifest, summary: String)? {
        guard case .fetching(let model, let progress) = state else { return nil }
        return (model, progress.summary)
    }

    /// Names the parts of a model that are being downloaded, for messages to the user.
    var subject: String {
        if awaitedPieces == [fetched?.model.visionIndex ?? -1] { return "the vision encoder" }
        return awaitedPieces == [0] ? "the embedding and output head" : "the private layers"
    }

    /// The size of the pieces that are being downloaded.
    var byteCount: UInt64 {
        awaitedPieces.reduce(0) { $0 + (fetched?.model.pieces[$1].byteCount ?? 0) }
    }

    var source: String { isFromHub ? "Hugging Face" : "peers" }

    mutating func noteSource(_ node: borrowing Node, at now: Instant) {
        guard case .fetching(let model, _) = state else { return }
        let wasFromHub = exchange(&isFromHub, with: node.awaitsHub(for: model.pieces[0]))
        guard wasFromHub, !isFromHub else { return }
        // Peers start from the first byte, and get their full time.
        let pieces = awaitedPieces.map { model.pieces[$0] }
        state = .fetching(model, FetchProgress(pieces, timeout: timeouts.part, at: now))
    }

    /// Restarts the timeouts of a search for a model, because a request is now waiting for that
    /// model.
    public mutating func hurry(at now: Instant) {
        wantedAt = now
        if case .asking = state { deadline = now + timeouts.name }
    }

    /// Decides how a search continues after its model could not be opened from the store: ask
    /// peers, download missing pieces, or fail.
    public mutating func missed(_ reason: OpenFailure, at now: Instant) -> Step {
        switch reason {
        case .encoder(let model): return .fail(.encoder(model: model))
        case .reranker(let model): return .fail(.reranker(model: model))
        case .draftHead(let model): return .fail(.draftHead(model: model))
        case .unusable(let sentence): return .fail(.unusable(sentence))
        case .notStored(let others) where isAlone: return .fail(.unknown(stored: others))
        case .endsMissing where isAlone: return .fail(.unknown(stored: []))
        case .notStored(let others):
            stored = others
            state = .asking
            deadline = now + timeouts.name
            return .ask
        case .endsMissing(let signed, let pieces): return fetch(signed, stored: pieces, at: now)
        case .layersMissing(let signed, let pieces, let indices):
            return fetch(signed, stored: pieces, indices: indices, at: now)
        }
    }

    /// Advances a search for a model with a node event, such as a manifest found or a piece
    /// downloaded, and returns the next action.
    public mutating func take(_ event: NodeEvent, at now: Instant) -> Step {
        switch (state, event) {
        case (.asking, .manifestFound(let signed))
        where ManifestQuery(name).matches(signed.manifest):
            return fetch(signed, stored: nil, at: now)
        case (.asking, .manifestMissing(let query)) where query == ManifestQuery(name):
            return .fail(.unknown(stored: stored))
        case (.fetching(let model, _), .pieceReady(let digest, let index))
        where digest == model.digest:
            awaitedPieces.removeAll { $0 == index }
            guard awaitedPieces.isEmpty else { return .wait }
            state = .opening
            deadline = .never
            return .open
        case (.fetching(let model, _), .pieceFailed(let digest, let index))
        where digest == model.digest && awaitedPieces.contains(index):
            return .fail(.noSource(model: model.name))
        default: return .wait
        }
    }

    /// Checks the timeouts and download progress of a search for a model, and returns the next
    /// action.
    ///
    /// - Parameter missingPartCount: the number of chunks still missing, or nil if no download is
    ///   active.
    public mutating func look(
        peerCount: Int, missingPartCount: Int?, at now: Instant
    ) -> Step {
        switch state {
        case .opening: return .wait
        case .asking:
            guard deadline <= now else { return .wait }
            guard peerCount == 0 else { return .fail(.unknown(stored: stored)) }
            // A peer that knows the name may still appear.
            deadline = wantedAt + timeouts.peer
            return deadline <= now ? .fail(.noPeers) : .wait
        case .fetching(let model, var progress):
            let line = progress.note(missingChunkCount: missingPartCount, at: now)
            state = .fetching(model, progress)
            deadline = isFromHub ? now + .milliseconds(500) : progress.deadline
            if let line { return .report(line) }
            guard deadline <= now else { return .wait }
            return .fail(.stalled(model: model.name, summary: progress.summary))
        }
    }

    private mutating func fetch(
        _ signed: SignedManifest, stored: [PieceStatus]?, indices: [Int] = [0], at now: Instant
    ) -> Step {
        awaitedPieces = indices
        let progress = FetchProgress(
            indices.map { signed.manifest.pieces[$0] }, timeout: timeouts.part, at: now)
        state = .fetching(signed.manifest, progress)
        deadline = progress.deadline
        return .fetch(signed, stored: stored)
    }
}

extension NodeLoop {
    /// Performs the network part of a model search's next action: queries peers for the manifest,
    /// fetches pieces, or stops the query. The caller performs the rest.
    mutating func take(_ step: ModelSearch.Step, of search: ModelSearch) {
        let query = ManifestQuery(search.name)
        with { node, now, outbox in
            switch step {
            case .ask: node.findModel(query, isServed: false, at: now, into: &outbox)
            case .fetch(let signed, let pieces):
                if let pieces {
                    node.addModel(signed, pieces: pieces, isServed: false, at: now, into: &outbox)
                }
                for index in search.awaitedPieces {
                    node.fetch(
                        model: signed.manifest.digest, pieceIndex: index, at: now, into: &outbox)
                }
            case .fail: node.stopFinding(query)
            case .wait, .open, .report: break
            }
        }
    }

    /// Gives a model search the node's peer count and download progress, and returns its next
    /// action.
    func look(after search: inout ModelSearch) -> ModelSearch.Step {
        search.noteSource(node, at: SystemClock.now())
        let parts = search.fetched.map { model, _ in
            search.awaitedPieces.map { model.pieces[$0] }
                .reduce(0) { $0 + (node.missingChunkCount(ofPiece: $1) ?? $1.chunkCount) }
        }
        return search.look(
            peerCount: node.peerCount, missingPartCount: parts, at: SystemClock.now())
    }
}
