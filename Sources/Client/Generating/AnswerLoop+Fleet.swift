import Chats
import Circle
import Identity
import Mailboxes
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import TextGeneration
import Wire

/// The requests that wait for the user's computers.
struct FleetWatch {
    /// How often such requests are looked after, and open models are checked for deletion.
    fileprivate static let interval = Interval.seconds(2)

    var waits: [ClientRequestID: FleetWait] = [:]
    var nextLook = Instant.origin
    /// Whether another thread is making a report on the fleet.
    fileprivate var isReporting = false
}

extension AnswerLoop {
    /// A request that has no chain, or has yet to download what the client needs of its model.
    private struct Stall {
        let model: ModelManifest
        var isLoading = false
    }

    /// Keeps the inventories of the user's computers fresh while anybody needs them, and looks
    /// after the requests that wait for those computers.
    mutating func followFleet(isObserved: Bool) {
        if isObserved || models.isAskingPeers || !fleetWatch.waits.isEmpty || isWaking {
            session.loop.with { node, now, outbox in node.askInventories(at: now, into: &outbox) }
        }
        let now = SystemClock.now()
        guard fleetWatch.nextLook <= now else { return }
        fleetWatch.nextLook = now + FleetWatch.interval
        let used = usedModels
        models.closeDeleted(used.contains, &session.loop)
        let stalled = stalls(at: now)
        fleetWatch.waits = fleetWatch.waits.filter { stalled[$0.key] != nil }
        wakeSleepers(for: Set(stalled.keys), at: now)
        guard !stalled.isEmpty, !exchange(&fleetWatch.isReporting, with: true) else { return }
        let fleet = FleetSnapshot(session.loop.node, at: now)
        session.reader.require { [settings, messages] in
            let report = settings.report(on: fleet)
            messages.require { $0.explainWaits(report) }
        }
    }

    private func stalls(at now: Instant) -> [ClientRequestID: Stall] {
        var stalls: [ClientRequestID: Stall] = [:]
        for (id, model) in models.downloads where requests[id] != nil {
            stalls[id] = Stall(model: model)
        }
        for (routed, place) in scheduler.running {
            guard let request = requests[place.request], let model = request.model?.text.manifest
            else { continue }
            // Between two attempts at its first chain, a request has no obstacle.
            let answer = request.answers[place.answer]
            let obstacle = session.loop.node.obstacle(to: routed, at: now)
            guard obstacle != nil || answer.lacksChain && !answer.hasBegun else { continue }
            switch obstacle {
            // The computers only seem to be offline.
            case .noPeerResponds: break
            case .loadingHere, .layersLoading:
                stalls[place.request] = Stall(model: model, isLoading: true)
            default: stalls[place.request] = Stall(model: model)
            }
        }
        return stalls
    }

    private mutating func explainWaits(_ fleet: FleetReport) {
        fleetWatch.isReporting = false
        let now = SystemClock.now()
        for (id, stall) in stalls(at: now) {
            guard let request = requests[id], request.wakeWait == nil else { continue }
            let hasTimeout = settings.session.loop.node.outagePatience == .zero
            var wait =
                fleetWatch.waits[id]
                ?? FleetWait(isPatient: hasTimeout || request.asked.isBackground)
            let step = wait.look(
                at: fleet, for: stall.model.digest,
                hasResponded: request.answers.contains(where: \.hasBegun),
                isLoading: stall.isLoading, at: now)
            fleetWatch.waits[id] = wait
            switch step {
            case .wait: break
            case .say(let line): request.reportNotice(line)
            case .fail:
                let listed = fleet.models.first { $0.about.model == stall.model.digest }
                let name = listed?.about.name ?? stall.model.name
                if let error = blockage(of: id, named: name) { fail(id, error) }
            }
        }
    }

    /// The error that names what keeps a request's model from running, if that is known.
    func blockage(of id: ClientRequestID, named model: String) -> RequestError? {
        // A batch decides from the chain's own error whether to try again.
        guard requests[id]?.asked.isBackground == false else { return nil }
        return fleetWatch.waits[id].flatMap { $0.obstacle ?? $0.suspect }.map {
            .unavailable($0.failure(of: model))
        }
    }
}
