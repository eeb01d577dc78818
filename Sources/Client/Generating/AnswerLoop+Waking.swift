import Chats
import Circle
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import TextGeneration
import Wire

/// A request's wait for sleeping computers.
struct WakeWait {
    let givesUpAt: Instant
    var notice: String?
    /// Whether the search for the request's model has failed, and is repeated once they are up.
    var needsSearch = false
}

/// Wakes the computers that requests need. A response that has begun wakes none, because someone
/// has put that computer to sleep on purpose.
extension AnswerLoop {
    var isWaking: Bool { wakeCalls.isCalling(at: SystemClock.now()) }

    /// Wakes computers for all requests that lack their model or a chain.
    mutating func wakeSleepers(for waiting: Set<ClientRequestID>, at now: Instant) {
        let stalled = requests.values.filter {
            $0.wakeWait != nil || waiting.contains($0.id)
                || $0.model == nil && models.isAskingPeers(for: $0.modelName)
        }
        guard !stalled.isEmpty, hasWakeTargets else { return }
        // Nobody tells a client that a computer is back, unless it has a chain to complete.
        if isWaking { session.loop.with { $0.askStates(at: $1, into: &$2) } }
        let fleet = settings.report(on: FleetSnapshot(session.loop.node, at: now))
        for request in stalled where !wake(for: request, in: fleet, at: now) {
            if request.wakeWait.take()?.needsSearch == true {
                want(request.modelName, for: request.id)
            }
        }
    }

    /// Takes over a request whose model was not found, if that is because computers sleep.
    mutating func awaitsSleepers(_ request: RunningRequest) -> Bool {
        let now = SystemClock.now()
        guard hasWakeTargets else { return false }
        let fleet = settings.report(on: FleetSnapshot(session.loop.node, at: now))
        guard wake(for: request, in: fleet, at: now) else { return false }
        request.wakeWait?.needsSearch = true
        return true
    }

    private var hasWakeTargets: Bool {
        requests.values.contains { $0.wakeWait != nil }
            || session.loop.node.inventories.contains { $0.wakeTarget != nil }
    }

    /// Returns whether the request needs sleeping computers. It then waits for them, or has failed.
    private mutating func wake(for request: RunningRequest, in fleet: FleetReport, at now: Instant)
        -> Bool
    {
        guard !request.answers.contains(where: \.hasBegun),
            let model = listedModel(of: request, in: fleet), let sleepers = model.sleepers
        else { return false }
        let patience = WakeCalls.patience(of: session.loop.node, timeout: settings.session.timeout)
        var wait = request.wakeWait ?? WakeWait(givesUpAt: now + patience)
        guard now < wait.givesUpAt else {
            fail(request.id, .unavailable(sleepers.failure(ofModel: model.about.name)))
            return true
        }
        wakeCalls.call(sleepers, at: now)
        if exchange(&wait.notice, with: sleepers.notice) != sleepers.notice {
            request.reportNotice(sleepers.notice)
        }
        request.wakeWait = wait
        for routed in request.answers.compactMap(\.generation.request) {
            session.loop.with { node, now, _ in node.renewPatience(of: routed, at: now) }
        }
        return true
    }

    private func listedModel(of request: RunningRequest, in fleet: FleetReport) -> FleetModel? {
        guard let model = request.model else {
            return fleet.models(meantBy: request.modelName).first
        }
        return fleet.models.first { $0.about.model == model.digest }
    }
}
