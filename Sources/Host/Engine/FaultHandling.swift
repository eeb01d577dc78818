package import Pipelines
package import Primitives
import Synchronization
package import Tensors

/// Keeps a stage from passing on results that can't be right, and unloads damaged weights.
extension StageEngine {
    /// Turns a step's result into a failure if this node's layers made NaN or infinity out of
    /// finite activations, and keeps that request out of the prefix cache. Input that was not
    /// finite is an earlier stage's fault, so its output is left for the entry to reject.
    ///
    /// - Returns: the result to report, and the model whose layers failed, if any.
    package func screen(_ result: StageResult) -> (result: StageResult, failedModel: Digest?) {
        guard case .computed(let step, let output?, let microseconds) = result,
            !Step.isFinite(output)
        else { return (result, nil) }
        let model = state.withLock { state -> Digest? in
            state.caches[step.request]?.allowsPrefixCache = false
            return state.caches[step.request]?.model
        }
        guard Step.isFinite(step.rows) else { return (result, nil) }
        return (.computed(step, output: nil, microseconds: microseconds), model)
    }

    /// The memory from which a model's loaded layers are computed, by layer; empty if none are
    /// loaded. Waits for a running batch.
    package func loadedPieces(of model: Digest) -> [(layer: Int, bytes: WeightBytes)] {
        state.withLock { state in
            guard let loaded = state.models[model] else { return [] }
            return zip(loaded.layers.range, loaded.pieces).map { ($0, $1) }
        }
    }

    /// Unloads a model whose weights are damaged and drops its requests. The compute thread reports
    /// both in its next round.
    package func discard(_ model: Digest) {
        state.withLock { state in
            guard state.models[model] != nil else { return }
            let dropped = state.lose(model)
            state.displaced += dropped.map(\.request)
        }
    }
}
