import Chats
import Circle
import Identity
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import TextGeneration
import Wire

/// The requests that wait for the user's computers to download layers.
struct FleetWatch {
    /// How often such requests get a line of progress, and open models are checked for deletion.
    fileprivate static let interval = Interval.seconds(2)

    /// The last line that each request has shown, and when it gives up on a missing piece.
    var waiting: [ClientRequestID: (request: RequestID, shown: String?, givesUpAt: Instant?)] = [:]
    fileprivate var nextLook = Instant.origin

    var deadline: Instant { waiting.isEmpty ? .never : nextLook }
}

extension AnswerLoop {
    /// Keeps the inventories of the user's computers fresh while anybody needs them, and tells
    /// waiting requests how far each computer is.
    mutating func followFleet(isObserved: Bool) {
        if isObserved || models.isAskingPeers || !fleetWatch.waiting.isEmpty || isWaking {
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
        wakeSleepers(at: now)
        guard !fleetWatch.waiting.isEmpty else { return }
        let fleet = FleetSnapshot(session.loop.node, at: now)
        for (id, (routed, shown, givesUpAt)) in fleetWatch.waiting {
            guard let request = requests[id], let model = request.model,
                session.loop.node.obstacle(to: routed, at: now) != nil
            else {
                fleetWatch.waiting[id] = nil
                continue
            }
            guard let progress = request.copyForecast.progress(of: model.digest, in: fleet, at: now)
            else { continue }
            let line = "copying \(model.traits.name): \(progress)"
            let gap = fleet.missingSource(of: model)
            let notice = gap.map { "\(line); \($0.reason)" } ?? line
            // A source that goes away in the middle of a request may only be restarting.
            let hasBegun = shown != nil || request.answers.contains(where: \.hasBegun)
            let patience =
                hasBegun && gap?.isLasting != true
                ? NodeSettings.rebootTime : settings.session.timeout
            fleetWatch.waiting[id] = (
                routed, notice, gap == nil ? nil : givesUpAt ?? now + patience
            )
            if notice != shown {
                request.reportNotice(notice)
            } else if let gap, givesUpAt ?? .never <= now {
                fail(id, .download("Can't load \(model.traits.name): \(gap.reason). \(gap.remedy)"))
            }
        }
    }
}

extension FleetSnapshot {
    /// Why nobody can supply some piece of a model now. Nil if a stranger or an older release may.
    fileprivate func missingSource(of model: OpenedModel) -> FleetModel.Obstacle? {
        guard isPrivate, members.allSatisfy({ $0.inventory.takenAt > 0 }) else { return nil }
        let own = ModelCopy(model.text.manifest, isComplete: model.pieces.map { $0 == .complete })
        let listed = FleetReport(self, own: [own]).models.first { $0.about.model == model.digest }
        return switch listed?.obstacle {
        case .incomplete, .lost, .storedOffline: listed?.obstacle
        default: nil
        }
    }
}
