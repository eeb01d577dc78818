package import Circle
package import Placement
package import Primitives
internal import Wire

/// What a client knows once a household's nodes have stated their capacities for a model, and what
/// it decides from that.
package struct LayoutRound: Sendable {
    /// A `holdLayers` message for one node.
    package struct Order: Hashable, Sendable {
        package let node: NodeID
        package let layers: LayerRange
        package let purpose: LayerMessage.Purpose
    }

    package enum Decision: Hashable, Sendable {
        case impossible
        /// The client's computer runs the model without a layout.
        case runHere
        /// A computer that would make a new layout unnecessary may soon return or appear.
        case awaitComputer
        /// No layout has room for a new prompt.
        case refuse(tokenLimit: Int)
        case assign(Layout, [Order])
    }

    package private(set) var computers: [LayoutComputer] = []
    /// Whether a request lacks stages. Otherwise the round reviews a working chain.
    package var isUrgent = false
    /// Whether the client may load all layers itself, and has the memory.
    package var canRunHere = false
    /// How long ago the request lost a stage to a computer that is still off or paused, if it did.
    package var absence: Interval?
    /// Whether the request is new, and a computer that takes models has not answered.
    package var expectsComputer = false
    /// The model's longest prompt, if that is long enough to matter.
    package var prompt: LongPrompt?
    /// Whether that prompt has no chain yet, and whether this process would compute it itself.
    package var isPromptNew = false
    package var isPromptForClient = false
    private var away: [NodeID] = []
    private let isStoredHere: [Bool]
    private let localNode: NodeID?

    /// - Parameter isStoredHere: Whether the client has each layer. Empty if it lacks the model.
    package init(isStoredHere: [Bool], localNode: NodeID?) {
        self.isStoredHere = isStoredHere
        self.localNode = localNode
    }

    /// Adds a node's answer, corrected by what the client knows better. A node that serves nobody
    /// now has no memory, unless it is the client's own.
    package mutating func add(_ answer: LayoutComputer, loaded: LayerRange?, isAway: Bool) {
        var computer = answer
        if answer.capacity.share.isEmpty, let loaded { computer.held = loaded }
        if let loaded, !loaded.isEmpty { computer.loaded = loaded }
        if isAway {
            computer.keepsLoaded = true
            away.append(answer.id)
            computer.capacity.diskByteCount = 0
            if answer.id != localNode { computer.capacity.memoryByteCount = 0 }
        } else if answer.id == localNode, !isStoredHere.isEmpty {
            // The node may not have noticed a model that was just pulled.
            computer.capacity.isStored = isStoredHere.indices.map {
                answer.capacity.stores($0) || isStoredHere[$0]
            }
        }
        computers.append(computer)
    }

    package func decide(_ needs: @escaping (_ positionCount: Int) -> [LayerNeeds]) -> Decision {
        let planner = LayoutPlanner(computers, needs: needs)
        let limit = prompt == nil ? 0 : planner.positionCountMaximum
        let fits = prompt?.tokenCount ?? 0 <= limit
        let positionCount = fits ? min(prompt?.positionCount ?? 0, limit) : 0
        guard (0..<planner.layerCount).allSatisfy(isStored),
            let layout = planner.layout(for: positionCount, isUrgent: isUrgent)
        else { return .impossible }
        if !fits, isPromptNew {
            if canRunHere, isPromptForClient { return .runHere }
            return expectsComputer ? .awaitComputer : .refuse(tokenLimit: limit)
        }
        if runsHere(layout) { return .runHere }
        if isWorthWaiting(insteadOf: layout) { return .awaitComputer }
        // Layers beyond the current layout help to read long prompts, if those leave them room.
        let keepsOthers = layout.isCurrent && planner.fits(positionCount, on: layout.stages)
        return .assign(layout, orders(for: layout, keepsOtherLayers: keepsOthers))
    }

    private func isStored(_ layer: Int) -> Bool {
        layer < isStoredHere.count && isStoredHere[layer]
            || computers.contains { $0.capacity.stores(layer) }
    }

    private func runsHere(_ layout: Layout) -> Bool {
        let local = computers.first(where: \.isLocal)?.id
        return canRunHere && !layout.isCurrent && layout.stages.count == 1
            && (local == nil || local == layout.stages[0].id)
    }

    private func isWorthWaiting(insteadOf layout: Layout) -> Bool {
        guard !layout.isCurrent else { return false }
        // Waiting for a computer as long as its replacement would take at most doubles the wait.
        if let absence, absence < min(layout.copyTime, NodeSettings.rebootTime / 2) { return true }
        return isUrgent && expectsComputer && layout.copiedByteCount > 0
    }

    private func orders(for layout: Layout, keepsOtherLayers: Bool) -> [Order] {
        // A working chain stays until the layers of a better one are on their disks.
        let purpose: LayerMessage.Purpose =
            isUrgent ? .now : layout.copiedByteCount > 0 ? .store : .next
        return computers.compactMap { computer in
            let share = layout.share(of: computer.id)
            let isNeededNow = isUrgent && !share.isEmpty
            guard !away.contains(computer.id) else {
                return isNeededNow ? Order(node: computer.id, layers: share, purpose: .owner) : nil
            }
            let isNews = share != computer.capacity.share && !keepsOtherLayers
            guard isNews || isNeededNow else { return nil }
            return Order(node: computer.id, layers: share, purpose: purpose)
        }
    }
}
