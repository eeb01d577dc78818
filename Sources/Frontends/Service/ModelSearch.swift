public import MeshNode
import Pieces
public import Primitives
public import Runtime
public import Wire

/// The way from a model's name to its ends in the store: they are there, or peers know the model
/// and give them away.
///
/// A search has no clock, disk or socket. It begins with `open`; each call returns the next step,
/// which its owner takes, and tells it what came of it.
public struct ModelSearch: Sendable {
    public enum Step: Hashable, Sendable {
        /// Nothing before `deadline`, unless peers tell something.
        case wait
        /// Open the model in the store, or tell `missed` why that can't be.
        case open
        /// Ask peers who knows the name.
        case ask
        /// Fetch the ends. Where the store knows the model, it has these parts of it.
        case fetch(SignedManifest, stored: [PieceStatus]?)
        /// Tell a person how far it is.
        case report(String)
        case fail(Failure)
    }

    public enum Failure: Hashable, Sendable {
        /// Neither the store nor any peer has a model of this name. The store has these others.
        case unknown(stored: [String])
        /// There is nobody to ask.
        case noPeers
        /// Nobody who has the ends of this model answers.
        case noSource(model: String)
        /// Nothing more came of them, after so much.
        case stalled(model: String, summary: String)
        /// The model is here, and makes no text.
        case encoder(model: String)
        case unusable(String)
    }

    /// How long to wait, and for what.
    public struct Patience: Hashable, Sendable {
        /// For a peer who knows the name, before the name counts as wrong.
        public var name: Interval
        /// For a first peer.
        public var peer: Interval
        /// For the next part of the ends.
        public var part: Interval

        public init(name: Interval, peer: Interval, part: Interval) {
            self.name = name
            self.peer = peer
            self.part = part
        }
    }

    private enum State: Sendable {
        case opening
        case asking
        case fetching(ModelManifest, FetchProgress)
    }

    public let name: String
    /// When `look` has something to say.
    public private(set) var deadline = Instant.never
    private let isAlone: Bool
    private let patience: Patience
    private var wantedAt: Instant
    private var state = State.opening
    /// What the store has instead.
    private var stored: [String] = []

    /// - Parameter isAlone: there are no peers to ask.
    public init(_ name: String, isAlone: Bool = false, patience: Patience, at now: Instant) {
        self.name = name
        self.isAlone = isAlone
        self.patience = patience
        wantedAt = now
    }

    /// What is on its way: the model, and how much of its ends has come.
    public var fetched: (model: ModelManifest, summary: String)? {
        guard case .fetching(let model, let progress) = state else { return nil }
        return (model, progress.summary)
    }

    /// Somebody waits for it from now on: peers have their time once more.
    public mutating func hurry(at now: Instant) {
        wantedAt = now
        if case .asking = state { deadline = now + patience.name }
    }

    /// The store can't open the model.
    public mutating func missed(_ reason: OpenFailure, at now: Instant) -> Step {
        switch reason {
        case .encoder(let model): return .fail(.encoder(model: model))
        case .unusable(let sentence): return .fail(.unusable(sentence))
        case .notStored(let others) where isAlone: return .fail(.unknown(stored: others))
        case .endsMissing where isAlone: return .fail(.unknown(stored: []))
        case .notStored(let others):
            stored = others
            state = .asking
            deadline = now + patience.name
            return .ask
        case .endsMissing(let signed, let pieces): return fetch(signed, stored: pieces, at: now)
        }
    }

    /// The node has told something.
    public mutating func take(_ effect: NodeEffect, at now: Instant) -> Step {
        switch (state, effect) {
        case (.asking, .manifestFound(let signed))
        where ManifestQuery(name).matches(signed.manifest):
            return fetch(signed, stored: nil, at: now)
        case (.asking, .manifestMissing(let query)) where query == ManifestQuery(name):
            return .fail(.unknown(stored: stored))
        case (.fetching(let model, _), .pieceReady(let digest, 0)) where digest == model.digest:
            state = .opening
            deadline = .never
            return .open
        case (.fetching(let model, _), .pieceFailed(let digest, 0)) where digest == model.digest:
            return .fail(.noSource(model: model.name))
        default: return .wait
        }
    }

    /// Time has passed, or parts have come.
    ///
    /// - Parameter missingPartCount: of the ends that are fetched; nil where nothing is under way.
    public mutating func look(
        peerCount: Int, missingPartCount: Int?, at now: Instant
    ) -> Step {
        switch state {
        case .opening: return .wait
        case .asking:
            guard deadline <= now else { return .wait }
            guard peerCount == 0 else { return .fail(.unknown(stored: stored)) }
            // Somebody who could know it may still be found.
            deadline = wantedAt + patience.peer
            return deadline <= now ? .fail(.noPeers) : .wait
        case .fetching(let model, var progress):
            let line = progress.note(missingChunkCount: missingPartCount, at: now)
            state = .fetching(model, progress)
            deadline = progress.deadline
            if let line { return .report(line) }
            guard deadline <= now else { return .wait }
            return .fail(.stalled(model: model.name, summary: progress.summary))
        }
    }

    private mutating func fetch(
        _ signed: SignedManifest, stored: [PieceStatus]?, at now: Instant
    ) -> Step {
        let progress = FetchProgress(
            signed.manifest.pieces[0], patience: patience.part, at: now)
        state = .fetching(signed.manifest, progress)
        deadline = progress.deadline
        return .fetch(signed, stored: stored)
    }
}

extension NodeLoop {
    /// Does what a search wants of the mesh; all else is left to the search's owner.
    public mutating func take(_ step: ModelSearch.Step, of search: ModelSearch) {
        let query = ManifestQuery(search.name)
        with { node, now, outbox in
            switch step {
            case .ask: node.findModel(query, isServed: false, at: now, into: &outbox)
            case .fetch(let signed, let pieces):
                if let pieces {
                    node.addModel(signed, pieces: pieces, isServed: false, at: now, into: &outbox)
                }
                node.fetch(
                    model: signed.manifest.digest, pieceIndex: 0, at: now, into: &outbox)
            case .fail: node.stopFinding(query)
            case .wait, .open, .report: break
            }
        }
    }

    /// Tells a search how things are in the mesh.
    public func look(after search: inout ModelSearch) -> ModelSearch.Step {
        let parts = search.fetched.flatMap { node.missingChunkCount(ofPiece: $0.model.pieces[0]) }
        return search.look(
            peerCount: node.peerCount, missingPartCount: parts, at: SystemClock.now())
    }
}
