import Circle
import MeshNode
import MeshSession
public import Pipelines
import Platform
public import Primitives
import Runtime
public import Wire

extension CircleVisit {
    /// Has the circle load a model, and returns a chain that can run it.
    ///
    /// - Parameters:
    ///   - isPinned: whether the model stays loaded when others are asked for.
    ///   - progress: receives the number of layers that have a holder, after each turn of the node.
    public mutating func load(
        _ model: ModelManifest, isPinned: Bool, progress: (Int) -> Void
    ) throws -> [StageAssignment] {
        let now = SystemClock.now()
        if let shortage = session.loop.node.circleShortage(of: model.digest, at: now) {
            throw ModelManagementError.loadFailed(
                .modelTooLarge(shortage), model: model.name, names: names, staysPinned: false)
        }
        if isPinned { try decide(about: model.digest, isPinned: true) }
        return try openChain(for: model, progress: progress)
    }

    /// Opens a request without a prompt. Like any other, it makes nodes free memory for its model.
    private mutating func openChain(for model: ModelManifest, progress: (Int) -> Void) throws
        -> [StageAssignment]
    {
        let timeout = timeout
        let request = session.loop.with { node, now, outbox in
            node.openRequest(
                model: model.digest, positionLimit: 1, patience: timeout, at: now, into: &outbox)
        }
        while true {
            for event in try turn() {
                switch event {
                case .requestOpened(request, let chain):
                    session.loop.with { node, now, outbox in
                        node.cancelRequest(request, at: now, into: &outbox)
                    }
                    return chain
                case .requestFailed(request, let end):
                    let isPinned = session.loop.node.pins.contains {
                        $0.model == model.digest && $0.isPinned
                    }
                    throw ModelManagementError.loadFailed(
                        end, model: model.name, names: names, staysPinned: isPinned)
                default: break
                }
            }
            let line = HealthReport(session.loop.node).models.first {
                $0.digest == model.digest
            }
            progress(line.map { model.layerCount - $0.missing.count } ?? 0)
        }
    }

    /// Has the circle free a model's memory. Returns the nodes that still hold some of its layers.
    public mutating func unload(_ model: ModelManifest) throws -> [NodeID] {
        try decide(about: model.digest, isPinned: false)
        func holders(_ node: borrowing Node) -> [NodeID] {
            node.knownStates.map(\.state).filter { state in
                (state.holdings + state.pending).contains {
                    $0.model == model.digest && !$0.layers.isEmpty
                }
            }.map(\.id)
        }
        _ = try wait { node in !holders(node).contains { node.takesModels($0) } }
        return holders(session.loop.node)
    }
}
