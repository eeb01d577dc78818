internal import Circle
internal import Identity
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// The one owner of what a computer has loaded. It holds the budget, derives the `Claims`, and
/// alone decides to load or unload.
///
/// The driver holds at most one range of each model. An announced claim gets its range from
/// `PlacementCore`, and `ModelCatalog` downloads what is missing. The owner's claims bring their
/// own ranges, and stay out of the catalog, because running a private model must not announce it.
///
/// Hosting performs no I/O and calls no other core: it reads `HostingFacts` and queues
/// `HostingEvent`s.
struct Hosting: ~Copyable {
    private let place = InMemory()
    @Indirect private(set) var settings: NodeSettings
    var catalog: ModelCatalog
    var placement: PlacementCore
    var offer: MemoryOffer
    var ownerClaims = OrderedTable<Digest, OwnerClaim>()
    /// The connected clients that have named this node as their computer's.
    var owners: [NodeID] = []
    /// Whether other programs keep the CPUs so busy that a node's low priority would starve them.
    var isStarved = false
    /// Whether the computer is idle, or serves its circle regardless.
    var isLending = true
    /// When the announced layers go, after the computer has stopped being idle.
    var releaseTime = Instant.never
    /// How long clients have asked for loaded models to stay after their last use.
    var keepTimes = OrderedTable<Digest, (time: Interval, usedAt: Instant)>()
    /// The layers that a better layout needs on this disk.
    var layersToStore: (model: Digest, layers: LayerRange)?
    var aliases = ModelAliases()
    /// For each shared model, the member of the circle that last asked for it and may have it.
    var sponsors = OrderedTable<Digest, NodeID>()
    private var events: [HostingEvent] = []

    init(own: NodeID, domain: FailureDomain, settings: NodeSettings, seed: UInt64, at now: Instant)
    {
        self.settings = settings
        offer = MemoryOffer(settings)
        catalog = ModelCatalog(
            diskByteLimit: settings.diskByteLimit, firstSequence: settings.firstSequence)
        placement = PlacementCore(
            own: own, settings: settings.completedPlacement, seed: seed, at: now)
        placement.setDomain(domain)
        placement.setBudget(memoryByteCount: offer.byteCount, layerLimit: settings.layerLimit)
    }

    mutating func drainEvents() -> [HostingEvent] { exchange(&events, with: []) }
    mutating func emit(_ event: HostingEvent) { events.append(event) }
    mutating func log(_ entry: NodeLogEntry) { emit(.catalog(.log(entry))) }
    var isClient: Bool { settings.flags.contains(.transient) }

    // MARK: what is loaded, and why

    func claims(given facts: HostingFacts) -> Claims {
        var sources = Claims.Sources()
        sources.authority = facts.authority
        sources.takesModels = settings.circle.takesModels && !isClient
        sources.soughtCount = catalog.searches.servedCount
        sources.policy = facts.duties.models
        sources.formerPolicy = facts.duties.formerModels
        sources.circle = facts.circle
        sources.updates = facts.updates
        sources.unannounced = ownerClaims.values.map { Claim($0.model, .owner, layers: $0.layers) }
        for (model, entry) in zip(catalog.digests, catalog.entries) {
            if !entry.isShared {
                sources.configured.append(Claim(model, .configured, isServed: entry.isServed))
            }
            if !entry.isServed, entry.loaded != nil || entry.isLoading {
                sources.unannounced.append(Claim(model, .standIn, layers: entry.loaded))
            }
        }
        return Claims(sources)
    }

    /// The strongest claim's reason for a model's layers to be in memory, or nil if none may be.
    func reason(for model: Digest, given facts: HostingFacts) -> ClaimReason? {
        let entry = catalog[model]
        if entry?.loaded == nil, ownerClaims.contains(model) { return .owner }
        let isAnnounced = entry?.isServed == true && (isLending || releaseTime != .never)
        return claims(given: facts).all.first {
            aliases.resolve($0.model) == model && $0.isServed
                && $0.reason.isAnnounced == isAnnounced
        }?.reason
    }

    func loadedRanges(given facts: HostingFacts) -> [LoadedRange] {
        let models = catalog.digests + ownerClaims.keys.filter { catalog[$0] == nil }
        return models.compactMap { model in
            guard let layers = layers(of: model), let reason = reason(for: model, given: facts)
            else { return nil }
            return LoadedRange(model: model, layers: layers, reason: reason)
        }
    }

    /// The layers of a model that are in memory, or that are being loaded for the owner.
    func layers(of model: Digest) -> LayerRange? {
        catalog[model]?.loaded ?? ownerClaims[model]?.layers
    }

    /// Whether layer placement decides which layers of a model are loaded.
    func isPlaced(_ model: Digest) -> Bool { isLending && catalog[model]?.isServed == true }

    /// The number of requests that are running on a model's layers, under any of its names.
    func stageCount(of model: Digest, given facts: HostingFacts) -> Int {
        let names = aliases.digests(of: model)
        return facts.stages.count { names.contains($0.model) }
    }

    // MARK: loading and unloading

    mutating func handle(_ event: PlacementEvent, given facts: HostingFacts) {
        switch event {
        case .announce: emit(.catalog(.changed))
        case .hold(let model, let layers):
            apply(catalog.hold(layers, of: model, holderCount: facts.sources.count), given: facts)
        case .release(let model): apply(catalog.release(model), given: facts)
        }
    }

    mutating func apply(_ events: [CatalogEvent], given facts: HostingFacts) {
        for event in events {
            if case .layers(let change) = event {
                handle(change, given: facts)
            } else {
                emit(.catalog(event))
            }
        }
    }

    mutating func handle(_ event: CatalogEvent.Layers, given facts: HostingFacts) {
        switch event {
        case .serve(let manifest):
            if isLending { placement.want(settings.wanted(manifest), at: facts.now) }
            followClaims(given: facts)
        case .onDisk(let model, let layers):
            placement.setOnDisk(model, layers: layers)
            updateStoredLayers(given: facts)
        case .unavailable(let model): placement.loadFailed(model: model, at: facts.now)
        case .load(let model, let layers):
            // The new range replaces the owner's, unless that is the same one and already running.
            if let claim = ownerClaims[model], !claim.isReady || claim.layers != layers {
                ownerClaims[model] = nil
                reportToOwners()
            }
            emit(.load(model, layers))
        case .loadFinished(let model, let layers, let microseconds):
            if let microseconds {
                placement.held(
                    model: model, layers: layers, layerMicroseconds: microseconds, at: facts.now)
                if ownerClaims.remove(model) != nil {
                    reportToOwners()
                } else {
                    endDisplacedStages(of: model, given: facts)
                }
                emit(.advertise)
            } else {
                placement.loadFailed(model: model, at: facts.now)
            }
            if isClient || catalog[model]?.isServed == false { emit(.standInChanged) }
        case .unload(let model):
            if let claim = ownerClaims[model] {
                log(.readyForOwner(model: claim.name, claim.layers))
                return updateBudget()
            }
            endDisplacedStages(of: model, given: facts)
            emit(.unload(model))
        }
    }

    /// Completes a `load` event. `microseconds` is the time per layer and token, or nil if loading
    /// failed.
    mutating func layersLoaded(
        _ layers: LayerRange, of model: Digest, microseconds: Int?, given facts: HostingFacts
    ) {
        guard let entry = catalog[model], entry.work == .loading(layers) else {
            return ownerLayersLoaded(layers, of: model, succeeded: microseconds != nil, facts.now)
        }
        let events = catalog.layersLoaded(
            layers, of: model, layerMicroseconds: microseconds, holderCount: facts.sources.count)
        apply(events, given: facts)
        let resident = settings.byteCount(of: layers, in: entry.manifest.manifest)
        let whole = entry.byteCount(of: [layers])
        if microseconds != nil, resident < whole {
            log(.expertsOnDisk(model: entry.name, resident: resident, of: whole))
        }
    }

    /// Releases layers that have become unreadable, and lets placement choose again.
    mutating func layersLost(of model: Digest, given facts: HostingFacts) {
        endOwnerClaim(on: model, because: .declined)
        guard let entry = catalog[model] else { return }
        log(.layersLost(model: entry.name))
        endStandIn(for: model, given: facts)
        if isPlaced(model) { chooseLayersAnew(of: entry.manifest.manifest, given: facts) }
        emit(.catalog(.changed))
    }

    /// A running stage keeps the weights that it started with. That is not affordable if they have
    /// made way for a share or for other programs.
    private mutating func endDisplacedStages(of model: Digest, given facts: HostingFacts) {
        guard isLending, facts.circle.share(of: model) != nil || offer.hasJustShrunk(at: facts.now)
        else { return }
        emit(.endStages(of: model, except: catalog[model]?.loaded))
    }
}
