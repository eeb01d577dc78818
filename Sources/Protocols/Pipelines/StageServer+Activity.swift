internal import Identity
public import Primitives
public import Wire

/// Describes this node's stages to an observer.
extension StageServer {
    /// The stages that have just ended, and then those that are running.
    public func activity(at now: Instant) -> [StageActivity] {
        let recent = ended.filter { now < $0.steppedAt + Limits.endedStages.time }.map(\.activity)
        let running = requests.values.map { activity(of: $0) }.sorted { $0.number < $1.number }
        return Array((recent + running).prefix(Limits.activityStageCount))
    }

    /// Remembers a stage that is about to be removed, since a short response can begin and end
    /// between two queries.
    mutating func noteEnd(of id: RequestID) {
        guard let request = requests[id], request.hasRunPrompt else { return }
        var last = activity(of: request)
        last.hasEnded = true
        if ended.count == Limits.endedStages.count { ended.removeFirst() }
        ended.append((last, request.steppedAt))
    }

    private func activity(of request: StageRequest) -> StageActivity {
        let offer = request.offer
        let next = senders[offer.request]?.hop.record?.id
        var activity = StageActivity(
            number: request.number, model: offer.model, layers: offer.layers,
            next: next == offer.request.entry ? nil : next)
        let isResumed = offer.resumeIndex > 0 || offer.resumePosition > 0
        activity.origin = offer.source != nil ? .migration : isResumed ? .failover : .opening
        // The prompt's last position yields the first token.
        activity.tokenCount = request.promptEnd.map { max(0, request.position - $0) + 1 } ?? 0
        return activity
    }
}
