import Chats
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Wire

/// The requests that wait for the user's computers to download layers.
struct FleetWatch {
    /// How often such requests get a line of progress, and open models are checked for deletion.
    fileprivate static let interval = Interval.seconds(2)

    var waiting: [ClientRequestID: (request: RequestID, shown: String?)] = [:]
    fileprivate var nextLook = Instant.origin

    var deadline: Instant { waiting.isEmpty ? .never : nextLook }
}

extension AnswerLoop {
    /// Keeps the inventories of the user's computers fresh while anybody needs them, and tells
    /// waiting requests how far each computer is.
    mutating func followFleet(isObserved: Bool) {
        if isObserved || models.isAskingPeers || !fleetWatch.waiting.isEmpty {
            session.loop.with { node, now, outbox in node.askInventories(at: now, into: &outbox) }
        }
        let now = SystemClock.now()
        guard fleetWatch.nextLook <= now else { return }
        fleetWatch.nextLook = now + FleetWatch.interval
        let used = Set(requests.values.compactMap { $0.model?.digest })
        models.closeDeleted(used.contains, &session.loop)
        for (id, notice) in models.explainStalls(session.loop.node) {
            requests[id]?.reportNotice(notice)
        }
        guard !fleetWatch.waiting.isEmpty else { return }
        let fleet = FleetSnapshot(session.loop.node, at: now)
        for (id, (routed, shown)) in fleetWatch.waiting {
            guard let request = requests[id], let model = request.model,
                session.loop.node.obstacle(to: routed, at: now) != nil
            else {
                fleetWatch.waiting[id] = nil
                continue
            }
            guard let progress = fleet.progress(of: model.digest), progress != shown else {
                continue
            }
            fleetWatch.waiting[id]?.shown = progress
            request.reportNotice("copying \(model.traits.name): \(progress)")
        }
    }
}
