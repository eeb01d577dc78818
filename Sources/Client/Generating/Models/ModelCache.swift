import Chats
import Circle
import Engine
import Identity
import Mailboxes
import MeshNode
import MeshSession
import Platform
import Policies
import Primitives
import Runtime
import Store
import Tensors
import TextGeneration
import Transformers
import Wire
import Workloads

/// The models that a mesh client has opened or is searching for, keyed by the names that requests
/// use.
struct ModelCache {
    /// An update for a request that waits for its model: the opened model, a failure or a status
    /// line.
    enum Outcome {
        case success(OpenedModel)
        case failure(RequestError)
        /// A status line about the download of a request's model. The request keeps waiting.
        case notice(String)
    }

    /// The buffers for a model's embedding and output head, boxed because they are noncopyable.
    final class Buffers {
        var ends: HeadBuffers

        init(_ model: OpenedModel, _ kernels: Kernels) {
            ends = HeadBuffers(
                model.text.ends, kernels: kernels, rowCountMaximum: Limits.endsBatchRowCount)
        }
    }

    /// The state of a model: being searched for, or ready to use. It is boxed because every turn of
    /// the event loop copies it.
    private indirect enum State {
        case searching(ModelSearch)
        case ready(OpenedModel, Buffers?)
    }

    /// A cached model and the requests that wait for it.
    private struct Entry {
        var state: State
        /// The requests that wait for a model to be opened. They fail at `waitDeadline` if it is
        /// still downloading.
        var waiting: [ClientRequestID] = []
        var waitDeadline: Instant
        var usedAt: Instant
        /// Whether a search for a model has already waited once for the names of the peers' models.
        var hasAwaitedNames = false
        var hasWantedMTPLayer = false
        /// How many of the model's pieces the node last heard are on disk; nil if that is unchanged
        /// since the model was opened.
        var storedPieceCount: Int?
        /// What the model's name was last resolved from.
        var basis: (hints: NameHints, changeTimes: [Int]?)?
        /// Whether the model takes the place of one that was open, or has given its name away.
        var isUpdate = false
        var isOutdated = false
    }

    private let opener: ModelOpener
    private var settings: AnswerSettings { opener.settings }
    private let messages: Mailbox<AnswerLoop.Message>
    /// The worker thread that reads the store.
    private let reader: WorkerThread
    private var entries: [String: Entry] = [:]
    private var damage: DamageWatch

    init(_ opener: ModelOpener, _ messages: Mailbox<AnswerLoop.Message>, _ reader: WorkerThread) {
        self.opener = opener
        self.messages = messages
        self.reader = reader
        damage = DamageWatch(opener.settings.session.store)
    }

    /// The earliest timeout of any search for a model, or of a request that waits for a model's
    /// download.
    var nextDeadline: Instant {
        entries.values.reduce(.never) { earliest, entry in
            guard case .searching(let search) = entry.state else { return earliest }
            let isSettled = entry.waiting.isEmpty || search.fetched == nil
            return min(earliest, search.deadline, isSettled ? .never : entry.waitDeadline)
        }
    }

    // MARK: lookups

    /// Whether some model is being looked for among peers.
    var isAskingPeers: Bool { entries.keys.contains(where: isAskingPeers(for:)) }

    func isAskingPeers(for name: String) -> Bool {
        guard case .searching(let search) = entries[name]?.state else { return false }
        return search.isAsking || search.fetched != nil
    }

    /// The requests that wait for a download from peers, each with its model.
    var downloads: [(request: ClientRequestID, model: ModelManifest)] {
        entries.values.flatMap { entry -> [(ClientRequestID, ModelManifest)] in
            guard case .searching(let search) = entry.state, !search.isFromHub,
                let model = search.fetched?.model
            else { return [] }
            return entry.waiting.map { ($0, model) }
        }
    }

    /// Returns a model if it is already open. Otherwise starts searching the store and the mesh for
    /// it, and the request gets the outcome later. A nil request ID only preloads the model.
    mutating func want(
        _ name: String, for id: ClientRequestID?, isInUse: (Digest) -> Bool, _ loop: inout NodeLoop
    ) -> Outcome? {
        let isUpdate = settings.followsUpdates && closeIfOutdated(name, loop.node)
        closeDeleted(isInUse, &loop)
        let now = SystemClock.now()
        if case .ready(let model, _) = entries[name]?.state {
            entries[name]?.usedAt = now
            return outcome(model, loop.node)
        }
        if entries[name] == nil {
            guard makeRoom(isInUse, &loop) else {
                return .failure(.overloaded(.models(inUse: entries.count)))
            }
            let search = newSearch(for: name, loop.node)
            entries[name] = Entry(
                state: .searching(search), waitDeadline: .never, usedAt: now, isUpdate: isUpdate)
            open(name, loop.node)
        }
        if let id {
            // Later requests don't extend the first one's timeout.
            if entries[name]?.waiting.isEmpty == true {
                let waits = settings.waitsForDownloads || entries[name]?.isUpdate == true
                let end = waits ? .never : now + settings.session.timeout
                entries[name]?.waitDeadline = end
                if case .searching(var search) = entries[name]?.state {
                    search.hurry(at: now)
                    entries[name]?.state = .searching(search)
                }
            }
            entries[name]?.waiting.append(id)
        }
        guard case .searching(let search) = entries[name]?.state else { return nil }
        return search.notice.map(Outcome.notice)
    }

    private func outcome(_ model: OpenedModel, _ node: borrowing Node) -> Outcome {
        node.isDelisted && settings.session.store.model(model.digest)?.hasAllPieces == false
            ? Self.cutOff(from: model.requestedName) : .success(model)
    }

    /// `--alone` runs a model of any size, so it only says why that will be slow.
    private static func memoryNotices(for model: OpenedModel) -> [Outcome] {
        let needed = model.text.manifest.layerPieces.reduce(0) { $0 + $1.byteCount }
        guard case .all = model.localLayers, let available = MemoryReading()?.availableByteCount,
            available < needed
        else { return [] }
        let missing = FailureText.size(needed - available)
        return [.notice("\(model.traits.name) needs \(missing) more memory, so it runs from disk")]
    }

    /// A revoked computer would otherwise wait for its former fleet.
    private static func cutOff(from name: String) -> Outcome {
        .failure(.unavailable(FleetModel.Obstacle.revoked.failure(of: name)))
    }

    mutating func close(_ digest: Digest, _ loop: inout NodeLoop) {
        for model in ready where model.digest == digest {
            entries[model.requestedName] = nil
            loop.with { node, now, outbox in node.forgetModel(digest, at: now, into: &outbox) }
        }
    }

    /// Takes its name from an open model if that now means another one, or has other sampling
    /// settings. Its running requests finish. Returns whether it did.
    private mutating func closeIfOutdated(_ name: String, _ node: borrowing Node) -> Bool {
        guard var entry = entries[name], case .ready(var model, let buffers) = entry.state else {
            return false
        }
        let (session, hints) = (settings.session, NameHints(node, settings.session))
        let times = session.store.changeTimes
        guard times == nil || entry.basis?.changeTimes != times || entry.basis?.hints != hints
        else { return false }
        guard let meant = hints.model(meantBy: name, session), meant != model.digest else {
            hints.keepRecord(of: model.digest, session)
            entries[name]?.basis = (hints, times)
            if session.store.advisedSampling(of: model.digest) != model.text.advisedSampling {
                entries[name] = nil
            }
            return entries[name] == nil
        }
        // Requests would otherwise wait while the update's layers are copied.
        if node.awaitsUpdate(of: model.digest), session.store.contains(model.digest) {
            return false
        }
        model.requestedName = model.digest.description
        (entry.state, entry.isOutdated, entries[name]) = (.ready(model, buffers), true, nil)
        entries.merge([model.requestedName: entry]) { known, _ in known }
        return true
    }

    /// Makes the search for a name ask for the digest that the name has turned out to mean.
    mutating func search(for digest: Digest, as name: String) {
        guard case .searching = entries[name]?.state, !settings.session.store.contains(digest)
        else { return }
        let settings = settings
        entries[name]?.state = .searching(
            ModelSearch(
                "\(digest)", isAlone: settings.session.isAlone, timeouts: settings.searchTimeouts,
                at: SystemClock.now()))
    }

    /// Closes the models that are damaged, outdated or no longer in the store. That frees their
    /// disk space, and lets their names mean other models.
    mutating func closeDeleted(_ isInUse: (Digest) -> Bool, _ loop: inout NodeLoop) {
        let damaged = damage.takeNews()
        for model in ready {
            let isDamaged = !damaged.isEmpty && model.text.manifest.hasPiece(among: damaged)
            if isDamaged || entries[model.requestedName]?.isOutdated == true, !isInUse(model.digest)
            {
                close(model.digest, &loop)
            }
            if isDamaged { entries[model.requestedName] = nil }
        }
        for model in ready
        where !isInUse(model.digest) && !settings.session.store.contains(model.digest) {
            entries[model.requestedName] = nil
            loop.with { node, now, outbox in node.modelDeleted(model.digest, at: now, into: &outbox)
            }
        }
    }

    /// Starts a search for a model, spelling its name as the known peers do.
    private func newSearch(for name: String, _ node: borrowing Node) -> ModelSearch {
        let copies = node.inventories.flatMap(\.copies)
        let pulled =
            ModelName.find(
                name, among: copies, by: \.name, origin: \.origin, digest: \.model.description
            ).first
            .map { ModelName.selects(name, digest: "\($0.model)") ? "\($0.model)" : $0.name }
            ?? node.curatedCatalog?.model(meantBy: name)?.manifest.name
        return ModelSearch(
            ModelName.find(name, among: Set(node.knownModelNames)) ?? pulled ?? name,
            isAlone: settings.session.isAlone,
            timeouts: settings.searchTimeouts, at: SystemClock.now())
    }

    /// The buffers for a model's embedding and output head, allocated on first use.
    mutating func buffers(for model: OpenedModel, _ kernels: Kernels) -> Buffers {
        for (name, entry) in entries {
            guard case .ready(let ready, let buffers) = entry.state, ready.digest == model.digest
            else { continue }
            if let buffers { return buffers }
            let made = Buffers(model, kernels)
            entries[name]?.state = .ready(ready, made)
            return made
        }
        return Buffers(model, kernels)
    }

    /// Evicts the least recently used idle model if the cache is full. Returns false if none can be
    /// evicted.
    private mutating func makeRoom(
        _ isInUse: (Digest) -> Bool, _ loop: inout NodeLoop
    ) -> Bool {
        guard entries.count >= Limits.modelsPerNode else { return true }
        var oldest: (name: String, model: OpenedModel, usedAt: Instant)?
        for (name, entry) in entries {
            guard case .ready(let model, _) = entry.state, !isInUse(model.digest),
                entry.usedAt < oldest?.usedAt ?? .never
            else { continue }
            oldest = (name, model, entry.usedAt)
        }
        guard let oldest else { return false }
        entries[oldest.name] = nil
        if !ready.contains(where: { $0.digest == oldest.model.digest }) {
            loop.with { node, now, outbox in
                node.forgetModel(oldest.model.digest, at: now, into: &outbox)
            }
        }
        return true
    }

    /// Tells the node about pieces of a model that another process, such as the local node, has
    /// stored since the model was opened, so that this process can run those layers itself.
    mutating func update(_ model: OpenedModel, pieces: [PieceStatus], _ loop: inout NodeLoop) {
        let count = pieces.count { $0 == .complete }
        let known = entries[model.requestedName]?.storedPieceCount
        guard count != known ?? model.pieces.count(where: { $0 == .complete }) else { return }
        entries[model.requestedName]?.storedPieceCount = count
        loop.with { node, now, outbox in
            node.addModel(model.signed, pieces: pieces, isServed: false, at: now, into: &outbox)
        }
    }

    private var ready: [OpenedModel] {
        entries.values.compactMap { entry in
            if case .ready(let model, _) = entry.state { model } else { nil }
        }
    }

    // MARK: events

    /// Caches a model that was opened from the store, or continues the search for it if opening
    /// failed. Returns the outcomes for the requests that wait for it.
    mutating func take(
        _ result: Result<OpenedModel, OpenFailure>, for name: String, _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        switch result {
        case .success(let model):
            loop.with { node, now, outbox in
                node.addModel(
                    model.signed, pieces: model.pieces, isServed: false, at: now, into: &outbox)
                if case .all = model.localLayers {
                    node.loadAllLayers(of: model.digest, at: now, into: &outbox)
                }
            }
            entries[name]?.state = .ready(model, nil)
            fetchMTPLayer(of: model, name, &loop)
            let outcomes = Self.memoryNotices(for: model) + [outcome(model, loop.node)]
            return takeWaiting(name).flatMap { id in outcomes.map { (id, $0) } }
        case .failure(let reason):
            guard case .searching(var search) = entries[name]?.state else { return [] }
            let step = search.missed(reason, at: SystemClock.now())
            return take(step, of: search, for: name, &loop)
        }
    }

    /// Passes a node event, such as a downloaded piece, to all searches for models. Returns the
    /// outcomes for the requests that wait for those models.
    mutating func take(
        _ event: NodeEvent, _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        if case .pieceReady(let digest, let index) = event {
            for (name, entry) in entries where entry.hasWantedMTPLayer {
                guard case .ready(let model, _) = entry.state, model.digest == digest else {
                    continue
                }
                if index == model.text.manifest.mtpIndex { open(name, loop.node) }
            }
        }
        var outcomes: [(ClientRequestID, Outcome)] = []
        for (name, entry) in entries {
            guard case .searching(var search) = entry.state else { continue }
            if case .manifestMissing = event, !entry.hasAwaitedNames,
                !loop.node.knowsItsModels || loop.node.awaitsInventories(at: SystemClock.now())
            {
                // The peers' own names are needed to correct the spelling or to list the choices,
                // and arrive before the search's next attempt.
                entries[name]?.hasAwaitedNames = true
                continue
            }
            let step = search.take(event, at: SystemClock.now())
            outcomes += take(step, of: search, for: name, &loop)
        }
        return outcomes
    }

    /// Checks the timeouts of all searches for models. Requests that have waited too long fail, but
    /// their model's download continues.
    mutating func advance(_ loop: inout NodeLoop) -> [(ClientRequestID, Outcome)] {
        var outcomes: [(ClientRequestID, Outcome)] = []
        for (name, entry) in entries {
            guard case .searching(var search) = entry.state else { continue }
            let step = loop.look(after: &search)
            outcomes += take(step, of: search, for: name, &loop)
            guard entry.waitDeadline <= SystemClock.now(), let (model, summary) = search.fetched
            else { continue }
            let error = RequestError.unavailable(
                "Still downloading \(search.subject) of \(model.name) from \(search.source) "
                    + "(\(summary)). Try again shortly.")
            outcomes += takeWaiting(name).map { ($0, .failure(error)) }
        }
        return outcomes
    }

    /// Performs the next action of a search for a model, such as opening or downloading it. Returns
    /// the outcomes for the requests that wait for it.
    private mutating func take(
        _ step: ModelSearch.Step, of search: ModelSearch, for name: String, _ loop: inout NodeLoop
    ) -> [(ClientRequestID, Outcome)] {
        if case .fetch = step, loop.node.isDelisted {
            defer { entries[name] = nil }
            return takeWaiting(name).map { ($0, Self.cutOff(from: name)) }
        }
        var search = search
        loop.take(step, of: search)
        search.noteSource(loop.node, at: SystemClock.now())
        entries[name]?.state = .searching(search)
        switch step {
        case .open: open(name, loop.node)
        case .fetch:
            guard let notice = search.notice else { break }
            return notifyWaiting(name, notice)
        case .report(let line): return notifyWaiting(name, line)
        case .fail(let failure):
            // Peers that joined during the search may spell the name differently.
            let retry = newSearch(for: name, loop.node)
            if case .unknown = failure, !ModelName.isDigest(search.name), retry.name != search.name,
                retry.name != name
            {
                return take(.open, of: retry, for: name, &loop)
            }
            let error = error(failure, of: search, name, loop.node)
            defer { entries[name] = nil }
            return takeWaiting(name).map { ($0, .failure(error)) }
        case .wait, .ask: break
        }
        return []
    }

    private func open(_ name: String, _ node: borrowing Node) {
        // Only peers or a curator's catalog may know which model a repository's name stands for.
        let isAlias =
            ModelName.origin(name) != nil || settings.session.loop.node.curatedSwarm != nil
        let stored =
            if case .searching(let search) = entries[name]?.state, isAlias {
                search.name
            } else { name }
        var hints: NameHints? = NameHints(node, settings.session)
        var known: Digest?
        if case .ready(let model, _) = entries[name]?.state { (hints, known) = (nil, model.digest) }
        reader.require { [messages, opener, hints, known, session = settings.session] in
            let digest =
                EmbeddedModel.isMeant(by: stored)
                ? nil : known ?? hints?.model(meantBy: stored, session)
            if let digest { hints?.keepRecord(of: digest, session) }
            let result = Result { () throws(OpenFailure) in
                var model = try opener.open(digest?.description ?? stored)
                model.requestedName = name
                return model
            }
            messages.require { $0.opened(name, as: digest, result) }
        }
    }

    private func notifyWaiting(_ name: String, _ notice: String) -> [(ClientRequestID, Outcome)] {
        (entries[name]?.waiting ?? []).map { ($0, .notice(notice)) }
    }

    private mutating func takeWaiting(_ name: String) -> [ClientRequestID] {
        let waiting = entries[name]?.waiting ?? []
        entries[name]?.waiting = []
        return waiting
    }

    /// Downloads a model's multi-token prediction (MTP) layer in the background. Requests don't
    /// wait for it, but later ones use it for speculative decoding.
    private mutating func fetchMTPLayer(
        of model: OpenedModel, _ name: String, _ loop: inout NodeLoop
    ) {
        guard let index = model.text.manifest.mtpIndex, model.text.mtpLayer == nil,
            case .automatic = model.draft, settings.fetchesMTPLayers, !settings.session.isAlone,
            entries[name]?.hasWantedMTPLayer == false
        else { return }
        entries[name]?.hasWantedMTPLayer = true
        loop.with { node, now, outbox in
            node.fetch(model: model.digest, pieceIndex: index, at: now, into: &outbox)
        }
    }

    private func error(
        _ failure: ModelSearch.Failure, of search: ModelSearch, _ name: String,
        _ node: borrowing Node
    ) -> RequestError {
        if search.fetched != nil, let problem = settings.session.store.writeProblem {
            return .unavailable("Can't download \(search.subject) of \(name). \(problem)")
        }
        let path = settings.session.store.path
        if case .noSource = failure, let free = Files.diskRoom(at: path)?.free,
            free < search.byteCount
        {
            return .unavailable(
                "Can't download \(search.subject) of \(name): the model store's disk is full. "
                    + "Free up \(FailureText.size(search.byteCount - free)), and try again.")
        }
        // The fleet remembers the models of computers that are off.
        let fleet = settings.report(on: FleetSnapshot(node, at: SystemClock.now()))
        if failure.concernsPeers, fleet.models(meantBy: name).first?.obstacle != .unknown,
            let sentence = fleet.failure(of: name)
        {
            return .unavailable(sentence)
        }
        switch failure {
        case .unknown(let stored):
            let own = settings.computesText ? [EmbeddedModel.name] : []
            let others =
                own + stored + ready.map(\.traits.name) + node.namedModels
                + fleet.models.filter { $0.about.kind == .chat }.map(\.about.name)
            return .unknownModel(name, available: others, isAlone: settings.session.isAlone)
        case .noPeers: return .noPeers
        case .noSource(let model):
            return .unavailable(
                "Can't download \(search.subject) of \(model): no peer that has them is "
                    + "responding.")
        case .stalled(let model, let summary):
            return .unavailable(
                "The download of \(search.subject) of \(model) stalled at \(summary). Try again "
                    + "to resume.")
        case .encoder(let model): return .encoder(model: model)
        case .reranker(let model): return .reranker(model: model)
        case .draftHead(let model): return .invalid(.draftHead(model))
        case .unusable(let sentence): return .unusable(sentence)
        }
    }

    // MARK: listing

    /// Lists the models that a client can use: those on the mesh, and those that it can run from
    /// its store. The callback runs on a worker thread, and the built-in model comes last.
    func look(_ loop: inout NodeLoop, _ completion: @escaping @Sendable (MeshView) -> Void) {
        let (format, offered) = (settings.precision.cache, loop.node.policyModels)
        let fleet = FleetSnapshot(loop.node, at: SystemClock.now())
        let household = HouseholdRoom(loop.node, fleet, settings.session)
        let view = MeshView(
            health: HealthReport(loop.node, states: loop.node.workingStates),
            states: loop.node.workingStates,
            models: loop.node.askableModels(format: format, in: household))
        let loaded =
            fleet.held.map(\.model) + ready.map(\.digest).filter { loop.node.hasLoaded($0) }
        let manifests = loop.node.inventories.flatMap(\.copies).compactMap {
            loop.node.manifest($0.model)?.manifest
        }
        reader.require { [settings] in
            let (session, computesText) = (settings.session, settings.computesText)
            let store = session.store
            var view = view
            view.fleet = settings.report(on: fleet)
            for stored in store.models() where stored.hasAllPieces && stored.isReadable {
                guard computesText && stored.generatesText || stored.sequencePurpose != nil else {
                    continue
                }
                var traits = ModelTraits(stored.manifest, format: format, in: household) {
                    CacheRoom($0, byteCount: session.loop.cacheByteLimit)
                }
                traits.isLoaded = loaded.contains(stored.manifest.digest)
                // Its name means another import or version.
                guard stored.supersededBy == nil || offered.contains(stored.manifest.digest) else {
                    view.models.removeAll { $0.digest == traits.digest }
                    continue
                }
                if !view.models.contains(where: { $0.digest == traits.digest }) {
                    view.models.append(traits)
                }
                if computesText, stored.generatesText { view.ownModels.append(traits.name) }
            }
            let earlier = Set(view.fleet.earlier.map(\.model.description))
            view.models.removeAll { earlier.contains($0.digest) }
            let others = view.fleet.models.filter { model in
                model.obstacle == nil && model.about.kind != .drafter
                    && !view.models.contains { $0.digest == model.about.model.description }
            }
            view.models += others.map { other in
                var traits = ModelTraits(unloaded: other.about)
                traits.usableContextLength = manifests.first { $0.digest == other.about.model }
                    .flatMap { household.positionCount($0, format: format) }
                return traits
            }
            for (index, model) in view.models.enumerated() {
                let listed = view.fleet.models.first { "\($0.about.model)" == model.digest }
                if model.origin.isEmpty { view.models[index].origin = listed?.origin ?? "" }
                if case .memory = listed?.obstacle { view.models[index].usableContextLength = 0 }
            }
            let builtIn = view.models.partition { $0.name == EmbeddedModel.name }
            view.models[..<builtIn].sort { $0.name < $1.name }
            completion(view)
        }
    }
}

extension ModelSearch {
    /// The status line that announces a download of a model's pieces from peers; nil if none is
    /// active.
    var notice: String? {
        guard let model = fetched?.model else { return nil }
        return "fetching \(subject) of \(model.name), \(FailureText.size(byteCount)), from "
            + source
    }
}

extension Node {
    fileprivate var isDelisted: Bool { memberList != nil && admission?.isMember(id) == false }

    /// The models whose layers all have an available holder.
    fileprivate func askableModels(format: CacheFormat, in household: HouseholdRoom)
        -> [ModelTraits]
    {
        HealthReport(self, states: workingStates).models.compactMap { line in
            guard line.isHeld, let manifest = manifest(line.digest)?.manifest else { return nil }
            let room = CacheRoom(of: line.digest, knownTo: self)
            var traits = ModelTraits(manifest, format: format, in: household) { _ in room }
            traits.origin = curatedCatalog?[manifest.digest]?.origin ?? ""
            traits.aliases = curatedCatalog?[manifest.digest]?.aliases ?? []
            return traits
        }
    }
}

extension ModelTraits {
    fileprivate init(
        _ manifest: ModelManifest, format: CacheFormat, in household: HouseholdRoom,
        otherwise room: (ModelShape) -> CacheRoom
    ) {
        self.init(manifest, chatTemplate: nil)
        guard generatesText, let shape = try? ModelShape(decoding: manifest.shape) else { return }
        usableContextLength =
            household.positionCount(manifest, format: format)
            ?? room(shape).positionCount(shape, format: format)
    }

    fileprivate init(unloaded copy: ModelCopy) {
        self.init(
            name: copy.name, digest: copy.model.description, contextLength: Int(copy.contextLength),
            isEncoder: copy.kind == .embedding, byteCount: Int(copy.byteCount), chatTemplate: nil)
        (isReranker, acceptsImages, needsLoading) = (
            copy.kind == .reranker, copy.acceptsImages, true
        )
    }
}
