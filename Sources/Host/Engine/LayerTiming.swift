package import Primitives
import Synchronization
import Transformers

/// Times the steps of a node's loaded layers, to correct the speed that the node announces.
extension StageEngine {
    /// Replaces the time per layer and token with which the engine compares a model's steps. Meant
    /// for tests.
    package func setLayerTime(microseconds: Int, of model: Digest) {
        state.withLock { state in
            state.models.update(model) { $0.time = LayerTimeEstimate(microseconds: microseconds) }
        }
    }

    /// The models whose microseconds per layer and token have changed a lot since the last call,
    /// with their new times.
    package func takeLayerTimes() -> [(model: Digest, microseconds: Int)] {
        state.withLock { state in
            exchange(&state.retimedModels, with: []).compactMap { model in
                state.models[model].map { (model, $0.time.announced) }
            }
        }
    }
}

extension StageEngine.State {
    /// Records how long a request's layers took for a batch of a single generated token.
    mutating func noteStep(of cache: StageEngine.RequestCache, took time: Interval, at now: Instant)
    {
        var hasChanged = false
        models.update(cache.model) { loaded in
            hasChanged = loaded.time.note(
                time, layerCount: cache.weights.count, position: cache.kvCache.positionCount,
                at: now)
        }
        if hasChanged, !retimedModels.contains(cache.model) { retimedModels.append(cache.model) }
    }
}
