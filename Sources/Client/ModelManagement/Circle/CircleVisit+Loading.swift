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
    ///   - progress: receives the number of layers that have a holder, and each computer's progress
    ///     with its download.
    public mutating func load(
        _ model: ModelManifest, isPinned: Bool, progress: (Int, String?) -> Void
    ) throws -> [StageAssignment] {
        let now = SystemClock.now()
        if let shortage = session.loop.node.circleShortage(of: model.digest, at: now) {
            throw ModelManagementError.loadFailed(
                .modelTooLarge(shortage), model: model.name, names: names)
        }
        let listed = try report().models.first { $0.about.model == model.digest }
        if let obstacle = listed?.obstacle, case .storedOffline = obstacle {
            throw ModelManagementError.unavailable(model: model.name, obstacle)
        }
        if isPinned { try decide(about: model.digest, isPinned: true) }
        do {
            return try openChain(for: model, progress: progress)
        } catch  where isPinned && listed?.isPinned != true {
            // A pin would keep taking other models' memory.
            _ = session.loop.takeSignal()
            try decide(about: model.digest, isPinned: false, isNews: false)
            throw error
        }
    }

    /// Opens a request without a prompt. Like any other, it makes nodes free memory for its model.
    private mutating func openChain(for model: ModelManifest, progress: (Int, String?) -> Void)
        throws
        -> [StageAssignment]
    {
        let timeout = timeout
        let request = session.loop.with { node, now, outbox in
            node.openRequest(
                model: model.digest, positionLimit: 1, patience: timeout, at: now, into: &outbox)
        }
        var forecast = CopyForecast()
        while true {
            for event in try turn() {
                switch event {
                case .requestOpened(request, let chain):
                    session.loop.with { node, now, outbox in
                        node.cancelRequest(request, at: now, into: &outbox)
                    }
                    return chain
                case .requestFailed(request, let end):
                    throw ModelManagementError.loadFailed(
                        end, model: model.name, names: names)
                default: break
                }
            }
            let line = HealthReport(session.loop.node).models.first {
                $0.digest == model.digest
            }
            let fleet = session.loop.with { node, now, outbox in
                node.askInventories(at: now, into: &outbox)
                return FleetSnapshot(node, at: now)
            }
            progress(
                line.map { model.layerCount - $0.missing.count } ?? 0,
                forecast.progress(of: model.digest, in: fleet, at: SystemClock.now()))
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
