internal import Pipelines
internal import Primitives
internal import Wire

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
}
