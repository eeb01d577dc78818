internal import Circle
package import Primitives
internal import Wire

/// What a request does about layers that no node holds.
///
/// A household's layout goes first, unless the model runs well on this computer. Without a layout,
/// the mesh is asked at once, and after a short wait this computer steps in.
package struct Remedy: Hashable, Sendable {
    /// What this computer does.
    package enum Local: Hashable, Sendable {
        /// Its turn has not come, or has passed.
        case notDue
        /// Its turn is put off, because a layout or the local node may yet supply the layers.
        case postpone
        case askNode(NodeID, LayerRange)
        case load(LayerRange)
        /// It lacks the memory, and looks again later.
        case retry
        /// Its turn has come, but it can add nothing.
        case pass
    }

    /// What other computers are asked. `RequestRouter` limits how often.
    package enum Remote: Hashable, Sendable {
        /// Ask the idle nodes that serve the model to load the missing layers.
        case recruitHolders
        /// Ask the circle's other nodes to serve the model.
        case askCircle
        /// Ask the nodes that serve the model to unload others.
        case askForMemory
    }

    package let local: Local
    /// Empty while the layout is in charge.
    package let remote: [Remote]
    /// Whether this computer is loading layers of the model once `local` has been carried out.
    package let isLoadingHere: Bool

    package init(
        for missing: [LayerRange], layout: LayoutVerdict, options: LocalOptions, at now: Instant
    ) {
        let isLayoutBetter =
            switch layout {
            case .unneeded: false
            case .impossible: options.fit == .tooLarge
            // The whole model would take the room that a long prompt is waiting for.
            case .arranged: options.fit < .ample || options.hasLongPrompt
            }
        local = isLayoutBetter ? .postpone : Self.local(for: missing, options, at: now)
        let startsLoading = if case .load = local { true } else { false }
        isLoadingHere =
            options.runsLayers
            && (startsLoading || options.entry?.isLoading == true || options.isNodeLoading)
        // Other models give way only once this computer has tried.
        let hasTried =
            [.retry, .pass].contains(local) || options.request.ownLayersAt == .never
            || options.refusal == .noMemory
        let asksForMemory = hasTried && !isLoadingHere
        remote =
            layout != .unneeded
            ? [] : [.recruitHolders, .askCircle] + (asksForMemory ? [.askForMemory] : [])
    }

    private static func local(for missing: [LayerRange], _ options: LocalOptions, at now: Instant)
        -> Local
    {
        // A turn that is still to come is taken before the request gives up.
        let turn = options.request.ownLayersAt
        guard options.runsLayers, turn != .never, min(turn, options.request.patienceEnd) <= now,
            let first = missing.first, let last = missing.last
        else { return .notDue }
        let gap = LayerRange(first.lower, last.upper)
        let fitsWhole = options.fit > .tooLarge
        // The node has refused only because it is already loading the model for everybody.
        if options.isNodeLoading, options.refusal != nil { return .postpone }
        let wanted = fitsWhole ? LayerRange(0, options.request.layerCount) : gap
        // A lack of memory passes, so the node is asked again.
        if let node = options.refusal == .noMemory ? options.suitableNode : options.willingNode,
            options.entry?.isComplete(wanted) == true
        {
            return .askNode(node.id, wanted)
        }
        let window = options.window(for: gap)
        if options.hasLiveBudget, options.entry?.isComplete(gap) == true,
            window?.contains(gap) != true
        {
            return .retry
        }
        guard let window, options.entry?.wouldGain(by: window) == true else { return .pass }
        return .load(window)
    }
}
