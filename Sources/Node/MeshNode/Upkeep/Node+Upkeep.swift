public import Circle
import Gossip
import Identity
import Pieces
import Placement
import Policies
public import Primitives
import Trust
public import Wire

/// A node's state for updating and repairing its stored models.
struct Upkeep: Sendable {
    /// How long an earlier version stays after its last use.
    static let retirementTime = Interval.minutes(10)
    /// How long a missing piece waits for a peer that has it, before the hub is asked.
    static let hubDelay = Interval.seconds(5)
    static let downloadCount = 4

    /// The models that the owner has configured by digest, which no update replaces.
    var fixed: [Digest] = []
    var manifests: [Digest] = []
    /// When each superseded model was last needed.
    var neededAt = OrderedTable<Digest, Instant>()
    /// The layers with which each update starts: those of its earlier version, which are the ones
    /// on this disk.
    var firstLayers = OrderedTable<Digest, LayerRange>()
    var spareByteCount = UInt64.max
    var hubOrder: HubOrder?
    var withoutSourceSince: Instant?
}

/// Makes a name mean the same model on all of a circle's computers, and replaces damaged pieces.
extension Node {
    // MARK: driver interface

    public var heardRecords: [ModelRecord] { circle.heardRecords }

    /// Whether the circle may change what a name means on this computer.
    public func mayReplace(isImported: Bool) -> Bool {
        var permissions = permissions
        permissions.isClient = false
        var member = PeerRelation()
        member.isInCircle = true
        return permissions.refusal(of: .deleteModel(isImported: isImported), by: member) == nil
    }

    /// Whether a computer that runs layers of a model has yet to switch to its update.
    public func awaitsUpdate(of model: Digest) -> Bool {
        isInFleet && !authority.isManaged
            && circle.nodes(meaning: model).contains { node in
                guard takesModels(node), let state = gossip.known[node]?.signed.state else {
                    return false
                }
                return isAvailable(state) && state.holding(of: model)?.layers.isEmpty == false
            }
    }

    /// Whether the node can read its disk without being in anybody's way.
    public var isAtRest: Bool { announcedPresence == .idle && stageCount == 0 && !catalog.isBusy }

    /// The models whose weights may be in memory.
    public var openModels: [ModelManifest] {
        catalog.entries.map(\.manifest.manifest)
            + hosting.ownerClaims.values.map(\.manifest.manifest)
    }

    public mutating func exemptFromUpdates(_ model: Digest) { upkeep.fixed.append(model) }

    public func storeFacts(at now: Instant) -> StoreFacts {
        var facts = StoreFacts()
        facts.records = heardRecords
        facts.mayReplaceImports = mayReplace(isImported: true)
        facts.mayReplaceCopies = mayReplace(isImported: false)
        let connected = circle.connectedNodes
        facts.copies = stock.table.inventories.filter { connected.contains($0.node) }.flatMap(
            \.copies)
        for (model, time) in zip(upkeep.neededAt.keys, upkeep.neededAt.values)
        where !isNeeded(model) {
            facts.unused.insert(model)
            if time + Upkeep.retirementTime <= now { facts.expired.insert(model) }
        }
        facts.quotaByteCount = settings.diskByteLimit?.less(catalog.downloadedByteCount) ?? .max
        return facts
    }

    /// Acts on a look at the store. The driver repeats that every few seconds.
    public mutating func setNeeds(_ needs: StoreNeeds, at now: Instant, into outbox: inout Outbox) {
        circle.announce(needs.records, into: &outgoing)
        let superseded = Set(needs.superseded.map(\.model))
        pieceCore.superseded = superseded
        upkeep.neededAt.removeAll { model, _ in !superseded.contains(model) }
        let before = upkeep.firstLayers.keys
        for (old, new) in needs.superseded {
            if upkeep.neededAt[old] == nil,
                catalog[old]?.holding.layerCount == new.manifest.layerCount
            {
                upkeep.firstLayers[new.manifest.digest] =
                    circle.models.share(of: old) ?? catalog[old]?.loaded
            }
            if upkeep.neededAt[old] == nil || isNeeded(old) { upkeep.neededAt[old] = now }
            handOver(old, to: new, at: now)
        }
        settleFirstLayers(of: needs.superseded.map(\.by.manifest.digest))
        if before != upkeep.firstLayers.keys { host(at: now) { $0.followClaims(given: $1) } }
        upkeep.manifests = Array(needs.manifests.prefix(Limits.modelsPerNode))
        for model in upkeep.manifests {
            if let known = manifest(model) {
                emit(.storeManifest(known))
            } else {
                seekManifest(model, at: now)
            }
        }
        download(needs.downloads, at: now)
        settle(at: now, into: &outbox)
    }

    /// Asks the circle for a manifest, which `manifest(_:)` then returns.
    public mutating func askForManifest(_ model: Digest, at now: Instant, into outbox: inout Outbox)
    {
        seekManifest(model, at: now)
        settle(at: now, into: &outbox)
    }

    /// Makes the node plan with no more than its disk has to spare.
    public mutating func setSpareDisk(byteCount: UInt64) {
        upkeep.spareByteCount = byteCount
        guard let quota = settings.diskByteLimit, catalog.awaitedPieces.isEmpty else { return }
        // A piece from a hub is on the disk twice until it is converted.
        let largest = curatedCatalog?.models.flatMap(\.manifest.pieces).map(\.byteCount).max()
        let staging = isCurated ? largest.map { 2 * $0 } ?? byteCount / 4 : 0
        catalog.diskByteLimit = min(quota, catalog.downloadedByteCount + byteCount.less(staging))
    }

    // MARK: updates

    private mutating func seekManifest(_ model: Digest, at now: Instant) {
        let holders = circle.nodes(meaning: model)
        let peers = holders + circlePeers(for: model).filter { !holders.contains($0) }
        guard !peers.isEmpty else { return }
        pieceCore.findManifest(.digest(model), from: peers, at: now, into: &outgoing)
    }

    /// An operator's policy may return to an earlier version.
    private func isNeeded(_ model: Digest) -> Bool {
        authority.isManaged || upkeep.fixed.contains(model) || stageCount(of: model) > 0
            || awaitsUpdate(of: model)
            || gossip.known.values.contains { $0.signed.state.demand(for: model) > 0 }
    }

    /// Gives an update its earlier version's pin, and its place among the configured models.
    private mutating func handOver(_ old: Digest, to signed: SignedManifest, at now: Instant) {
        let new = signed.manifest.digest
        // A pin that is moved to an outdated version could move back and forth.
        let latest = (circle.ownRecords + heardRecords).decisive
        guard !authority.isManaged, !upkeep.fixed.contains(old), !awaitsUpdate(of: old),
            latest.contains(where: { $0.model == new })
        else { return }
        if circle.models.isPinned(old) {
            pieceCore.offer(signed)
            circle.movePin(from: old, to: new, into: &outgoing)
        }
        guard let entry = catalog[old], entry.isServed, !entry.isShared,
            !entry.manifest.manifest.hasSameLayers(as: signed.manifest)
        else { return }
        pieceCore.offer(signed)
        catalog.searches.begin(.digest(new), isServed: true, at: now)
        circle.request(old, isServed: true)
        catalog.share(old)
    }

    /// Leaves an update that has been loaded to layouts, or to layer placement.
    private mutating func settleFirstLayers(of updates: [Digest]) {
        for (model, layers) in zip(upkeep.firstLayers.keys, upkeep.firstLayers.values)
        where catalog[model]?.loaded != nil || !updates.contains(model) {
            upkeep.firstLayers[model] = nil
            if hasLayouts(model), circle.models.share(of: model) == nil {
                circle.setShare(layers, of: model)
            }
        }
    }

    /// Lets the requests on an earlier version finish, although it has lost its pin.
    mutating func keepRunningVersions() {
        for model in upkeep.neededAt.keys
        where stageCount(of: model) > 0 && catalog[model]?.isServed == true
            && !circle.models.entries.contains(.init(model: model, isServed: true))
        {
            circle.request(model, isServed: true)
        }
    }

    // MARK: downloads

    private mutating func download(_ downloads: [StoreNeeds.Download], at now: Instant) {
        upkeep.hubOrder = nil
        let since = upkeep.withoutSourceSince.take() ?? now
        guard !downloads.isEmpty else { return }
        let facts = storeFacts(at: now)
        // A download takes little CPU time, so someone who uses the computer won't notice it.
        var mayStart = [.idle, .userActive, .foreignLoad].contains(presence)
        for download in downloads {
            let model = download.signed.manifest.digest
            apply(catalog.piecesFound(download.pieces, of: model), at: now)
            let available = download.indices.filter {
                facts.hasSource(ofPiece: $0, of: model)
                    || pieceSources(at: now).count(of: model, pieceIndex: $0) > 0
            }
            if mayStart, !available.isEmpty, request(available, of: download, at: now) {
                mayStart = false
            }
            guard available.isEmpty, let source = download.hubSource else { continue }
            upkeep.withoutSourceSince = since
            if since + Upkeep.hubDelay <= now, hub.isOpen(for: model, at: now) {
                upkeep.hubOrder = HubOrder(
                    model: .init(download.signed, source: source), pieceIndex: download.indices[0])
            }
        }
    }

    /// Returns whether any of the pieces is being downloaded.
    private mutating func request(
        _ indices: [Int], of download: StoreNeeds.Download, at now: Instant
    ) -> Bool {
        let (manifest, model) = (download.signed.manifest, download.signed.manifest.digest)
        offer(
            stored: download.signed, pieces: download.pieces, isKept: download.isKept,
            displaces: true, at: now)
        for index in indices.prefix(Upkeep.downloadCount)
        where !catalog.awaits(pieceIndex: index, of: model)
            && (download.isKept || catalog.hasRoom(for: [manifest.pieces[index]]))
        {
            apply(catalog.requestPiece(index, of: model), at: now)
        }
        guard indices.contains(where: { catalog.awaits(pieceIndex: $0, of: model) }) else {
            return false
        }
        // A peer may have been off when it was last asked, or have stopped offering the model.
        askToOffer(model, at: now)
        // A peer that was asked before it offered the piece has been dropped as a source.
        offerSources(at: now)
        return true
    }
}
