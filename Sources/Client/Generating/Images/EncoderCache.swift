import Mailboxes
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import Transformers
import Vision
import Wire

/// The vision encoders that a mesh client has loaded, or is downloading from peers because a
/// request has an image.
struct EncoderCache {
    /// An update for a request that waits for its model's vision encoder.
    enum Outcome {
        case success(OpenedEncoder)
        case failure(RequestError)
        /// A status line about the download of a vision encoder. The request keeps waiting.
        case notice(String)
    }

    /// A vision encoder that is being loaded or downloaded, and the requests that wait for it.
    private struct Pending {
        let model: SignedManifest
        let pieceIndex: Int
        let thread: WorkerThread
        var search: ModelSearch
        var waiting: [ClientRequestID] = []
        /// When the waiting requests fail if their vision encoder is still downloading.
        var waitDeadline = Instant.never
    }

    private let settings: AnswerSettings
    private let messages: Mailbox<AnswerLoop.Message>
    private var pending: [Digest: Pending] = [:]
    /// The loaded vision encoders, most recently used last.
    private var loaded: [OpenedEncoder] = []

    init(_ settings: AnswerSettings, _ messages: Mailbox<AnswerLoop.Message>) {
        self.settings = settings
        self.messages = messages
    }

    /// The earliest timeout of a vision encoder's download, or of the requests that wait for it.
    var nextDeadline: Instant {
        pending.values.reduce(.never) { earliest, entry in
            let isSettled = entry.waiting.isEmpty || entry.search.fetched == nil
            return min(earliest, entry.search.deadline, isSettled ? .never : entry.waitDeadline)
        }
    }

    /// Returns a model's vision encoder if it is loaded. Otherwise starts loading it on `thread`,
    /// and the request gets the outcome later.
    mutating func want(
        pieceIndex: Int, of model: OpenedModel, for id: ClientRequestID, on thread: WorkerThread
    ) -> Outcome? {
        if let index = loaded.firstIndex(where: { $0.manifest.digest == model.digest }) {
            loaded.append(loaded.remove(at: index))
            return loaded.last.map(Outcome.success)
        }
        let now = SystemClock.now()
        let search = ModelSearch(
            model.digest.description, timeouts: settings.searchTimeouts, at: now)
        var entry =
            pending[model.digest]
            ?? Pending(model: model.signed, pieceIndex: pieceIndex, thread: thread, search: search)
        if pending[model.digest] == nil { open(entry) }
        if entry.waiting.isEmpty, !settings.waitsForDownloads {
            entry.waitDeadline = now + settings.session.timeout
        }
        entry.waiting.append(id)
        pending[model.digest] = entry
        return entry.search.notice.map(Outcome.notice)
    }

    /// Stops telling a request that has ended about its vision encoder. The download continues.
    mutating func forget(_ id: ClientRequestID) {
        for digest in pending.keys { pending[digest]?.waiting.removeAll { $0 == id } }
    }

    /// Caches a vision encoder that was read from the store, or starts to download it. Returns the
    /// outcomes for the requests that wait for it.
    mutating func take(
        _ result: Result<OpenedEncoder, OpenFailure>, of model: Digest, _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        switch result {
        case .success(let encoder):
            loaded = loaded.suffix(Limits.modelsPerNode - 1) + [encoder]
            return end(model, with: .success(encoder))
        case .failure(let reason):
            let step = pending[model]?.search.missed(reason, at: SystemClock.now())
            return step.map { take($0, of: model, &loop) } ?? []
        }
    }

    /// Advances the downloads of vision encoders with a node's events, and checks their timeouts.
    mutating func advance(
        _ events: [NodeEvent], _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        var outcomes: [(ClientRequestID, Outcome)] = []
        for model in Array(pending.keys) {
            for event in events {
                let step = pending[model]?.search.take(event, at: SystemClock.now())
                if let step { outcomes += take(step, of: model, &loop) }
            }
            guard var search = pending[model]?.search else { continue }
            let step = loop.look(after: &search)
            pending[model]?.search = search
            outcomes += take(step, of: model, &loop)
            guard let entry = pending[model], entry.waitDeadline <= SystemClock.now(),
                let (manifest, summary) = search.fetched
            else { continue }
            let error = RequestError.unavailable(
                "Still downloading the vision encoder of \(manifest.name) from peers (\(summary)). "
                    + "Try again shortly.")
            outcomes += entry.waiting.map { ($0, .failure(error)) }
            pending[model]?.waiting = []
        }
        return outcomes
    }

    private mutating func take(
        _ step: ModelSearch.Step, of model: Digest, _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        guard let entry = pending[model] else { return [] }
        loop.take(step, of: entry.search)
        var notice: String?
        switch step {
        case .open: open(entry)
        case .fetch: notice = entry.search.notice
        case .report(let line): notice = line
        case .fail(let failure):
            return end(model, with: .failure(Self.error(failure, entry.model.manifest.name)))
        case .wait, .ask: break
        }
        return notice.map { text in entry.waiting.map { ($0, .notice(text)) } } ?? []
    }

    private mutating func end(
        _ model: Digest, with outcome: Outcome
    ) -> [(ClientRequestID, Outcome)] {
        (pending.removeValue(forKey: model)?.waiting ?? []).map { ($0, outcome) }
    }

    private func open(_ entry: Pending) {
        let (model, index) = (entry.model, entry.pieceIndex)
        entry.thread.require { [messages, settings] in
            let result = Result { () throws(OpenFailure) in
                try settings.openEncoder(at: index, of: model)
            }
            messages.require { $0.opened(result, of: model.manifest.digest) }
        }
    }

    private static func error(_ failure: ModelSearch.Failure, _ model: String) -> RequestError {
        switch failure {
        case .unusable(let sentence): .unusable(sentence)
        case .stalled(_, let summary):
            .unavailable(
                "The download of the vision encoder of \(model) stalled at \(summary). Try again "
                    + "to resume.")
        default:
            .unavailable(
                "Can't download the vision encoder of \(model): no peer that has it is "
                    + "responding. Start the node that imported the model, or import it here.")
        }
    }
}

extension AnswerSettings {
    /// Loads a model's vision encoder from the store. Throws if it has to be downloaded first.
    fileprivate func openEncoder(
        at index: Int, of model: SignedManifest
    ) throws(OpenFailure) -> OpenedEncoder {
        let (manifest, piece) = (model.manifest, model.manifest.pieces[index])
        let store = session.store
        guard store.isComplete(piece) else {
            guard session.isAlone else {
                throw .layersMissing(model, store.statuses(of: manifest), indices: [index])
            }
            throw .unusable(
                "The vision encoder of \(manifest.name) is not on this computer. Run without "
                    + "--alone to download it from peers, or import the model again.")
        }
        do {
            return OpenedEncoder(
                encoder: try VisionEncoder(store.readPiece(piece)), manifest: manifest,
                root: piece.root, tokenLimit: imageTokenLimit,
                stageTokenLimit: try ModelShape(decoding: manifest.shape).imageTokenLimit)
        } catch {
            throw .unusable(
                "Cannot use the vision encoder of \(manifest.name): "
                    + "\(ModelStore.sentence(of: error)).")
        }
    }
}
