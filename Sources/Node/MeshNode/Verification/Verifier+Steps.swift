internal import Pipelines
internal import Primitives
internal import Wire

/// Gives the lanes of a verified request their steps, or their order.
extension Verifier {
    /// Sends the queued steps of a request under verification to each chain that runs it, as many
    /// as that chain accepts.
    mutating func sendUnsentSteps(
        of id: RequestID, on pipelines: inout PipelineCore, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        for batch in unsentSteps(of: id) {
            let sent = batch.steps.indices.prefix { index in
                let step = batch.steps[index]
                return pipelines.step(
                    batch.request, position: step.position, rowCount: step.rowCount,
                    resultCount: step.resultCount, rows: step.rows, embeddings: step.embeddings,
                    settledPosition: step.settledPosition,
                    mayBeCached: index < batch.cacheableCount, at: now, into: &outgoing)
            }
            self.sent(stepCount: sent.count, on: batch.request)
        }
    }

    /// Whether a verified request could still run as an order. Only if every request is checked
    /// does an order not tell a stage whether it is.
    func acceptsOrder(_ id: RequestID) -> Bool {
        checks[id].map { $0.isRequired && $0.order == nil && $0.steps.isEmpty } ?? false
    }

    mutating func place(_ order: GenerationOrder, vocabularySize: Int) {
        checks.update(order.request) { $0.order = .init(order, vocabularySize: vocabularySize) }
    }

    /// Sends a request's order to the lanes that have opened since, or ends it if one takes none.
    mutating func sendOrder(
        of id: RequestID, on client: inout ChainClient, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> [VerifierEvent] {
        guard let check = checks[id], let checked = check.order, !checked.hasEnded else {
            return []
        }
        for lane in check.lanes where lane.isOpen && !checked.lanes.contains(lane.id) {
            guard client.acceptsOrder(lane.id) else { return changeOrder(of: id) { $0.end() } }
            var order = checked.order
            order.request = lane.id
            client.place(order, vocabularySize: checked.vocabularySize, at: now, into: &outgoing)
            checks.update(id) { $0.order?.placed(on: lane.id) }
        }
        return []
    }

    /// Changes a request's order, and reports the progress that comes of it.
    mutating func changeOrder(
        of id: RequestID, _ change: (inout CheckedOrder) -> GenerationProgress?
    ) -> [VerifierEvent] {
        guard var order = checks[id]?.order else { return [] }
        let progress = change(&order)
        checks.update(id) { $0.order = order }
        return progress.map { [.report(id, .generated($0))] } ?? []
    }
}
