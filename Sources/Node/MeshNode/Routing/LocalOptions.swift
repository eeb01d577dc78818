package import Circle
package import Pipelines
internal import Placement
package import Primitives
package import Wire

/// What a client's own computer can do for a request, so that its owner gets a response even when
/// peers are busy, hold too little of the model, or don't exist. The layers run in the node on
/// that computer if possible, and otherwise in the client.
package struct LocalOptions: Sendable {
    /// What the client knows of the node on its computer.
    package struct LocalNode: Sendable {
        package let id: NodeID
        package var state: NodeState?
        /// Whether it is connected, trusted and able to compute for its owner.
        package var isUsable = true
        package var cacheByteCount = UInt64.max
        /// The layers that it is loading for its owner.
        package var loading: [Holding] = []

        package init(_ id: NodeID) { self.id = id }
    }

    let request: RoutedRequest
    let entry: ModelEntry?
    private let memoryByteCount: UInt64
    private let prefersNode: Bool
    /// Whether this process runs layers for the request at all.
    let runsLayers: Bool
    /// Whether the client's memory follows what other programs leave.
    let hasLiveBudget: Bool
    /// The client's budget for layers, and what its other requests leave of that.
    var budgetByteCount: UInt64
    package var freeByteCount: UInt64
    package var node: LocalNode?
    /// Why the local node does not run the model, or nil if it may.
    package var refusal: OwnerHolding.State?
    package var hasOtherRequests = false
    /// Whether a long prompt for the model is waiting for a chain.
    package var hasLongPrompt = false

    package init(for request: RoutedRequest, catalog: ModelCatalog, settings: NodeSettings) {
        self.request = request
        entry = catalog[request.model]
        memoryByteCount = settings.memoryByteCount
        budgetByteCount = settings.memoryByteCount
        freeByteCount = settings.memoryByteCount
        hasLiveBudget = settings.memoryBudget != nil
        prefersNode = settings.usesLocalNode
        runsLayers = settings.runsOwnLayers || request.isLocal
    }

    /// When the local node says that the computer has no memory, that is final.
    private var room: UInt64 { refusal == .noMemory ? 0 : freeByteCount }

    /// How well the client could run the whole model now.
    var fit: Fit {
        guard let entry, entry.fit(in: room) > .tooLarge else { return .tooLarge }
        return entry.fit(in: memoryByteCount)
    }

    /// Why this computer does not run a model that it stores, if the reason is memory.
    var shortage: RequestEnd? {
        let all = LayerRange(0, request.layerCount)
        guard request.loadsHere, fit == .tooLarge, hasLiveBudget || refusal == .noMemory,
            let entry, entry.isComplete(all)
        else { return nil }
        let stated = refusal == .noMemory ? node?.state?.memoryMebibytes : nil
        let offer = stated.map { UInt64(min($0, 1 << 30)) << 20 } ?? budgetByteCount
        let missing = entry.byteCount(of: [all]).less(offer)
        return missing > 0 ? .noMemoryHere(missingByteCount: missing) : .memoryInUse
    }

    // MARK: the local node

    /// The request's stage on the local node, if that has crashed. The node's last state would
    /// blame a suspension, which never keeps it from computing for its owner.
    package var crashedStage: StageLoss? {
        guard let loss = request.lastLoss, loss.node == node?.id, node?.state?.presence != .leaving,
            loss.cause.suggestsNodeIsDown || loss.cause == .failed(.unknownRequest)
        else { return nil }
        return loss
    }

    /// The local node, if it is the better place for the request's layers.
    var suitableNode: LocalNode? {
        guard request.loadsHere, !request.isLocal, let node, node.isUsable else { return nil }
        guard fit > .tooLarge else { return node }
        let hasRoom =
            request.cacheByteCount <= node.cacheByteCount
            && request.positionLimit <= Limits.longCachePositionCount
        return prefersNode && hasRoom ? node : nil
    }

    /// The same, unless it has refused the model or failed at the request.
    var willingNode: LocalNode? {
        guard let node = suitableNode, refusal == nil else { return nil }
        guard let loss = request.lastLoss, loss.node == node.id else { return node }
        switch loss.cause {
        case .refused(.memory), .failed(.memory): return hasOtherRequests ? node : nil
        case .stuck, .failed(.computeFailed), .refused(.badOffer): return nil
        default: return node
        }
    }

    /// Whether the local node is loading the model: for its owner, or whole and for all.
    var isNodeLoading: Bool {
        includesWholeModel(suitableNode?.state?.pending)
            || willingNode?.loading.contains { $0.model == request.model } == true
    }

    /// Whether the client has no need for layers of its own.
    var canRelyOnNode: Bool {
        willingNode != nil || includesWholeModel(suitableNode?.state?.holdings)
    }

    private func includesWholeModel(_ holdings: [Holding]?) -> Bool {
        holdings?.contains {
            $0.model == request.model && $0.hasAllPieces && $0.layers.count == request.layerCount
        } == true
    }

    // MARK: the client

    /// The layers that the client can load for a gap in its chain, as far as they are on disk and
    /// fit in memory. Beside a node, it takes a part of a model only if that closes the gap and the
    /// computer has room for both. The layers that both map count once.
    func window(for gap: LayerRange) -> LayerRange? {
        guard let entry else { return nil }
        if request.isLocal { return entry.window(around: gap.lower, byteLimit: .max) }
        guard let node, fit == .tooLarge else {
            return entry.window(around: gap.lower, byteLimit: room)
        }
        let loaded = entry.loaded ?? gap
        let layers = LayerRange(min(loaded.lower, gap.lower), max(loaded.upper, gap.upper))
        let held = node.state?.holding(of: request.model)?.layers
        let planned = node.state?.pending.first { $0.model == request.model }?.layers
        let used = UInt64(node.state?.memoryUsedMebibytes ?? 0) << 20
        let added = entry.byteCount(of: [held, planned, layers]) - entry.byteCount(of: [held])
        let fitsBeside =
            used + added <= room && Fit(byteCount: used + added, in: memoryByteCount) > .tight
        return fitsBeside && entry.isComplete(layers) ? layers : nil
    }
}
