import Pipelines
import Primitives
import Transformers

/// Steps with an image whose tokens attend to each other. Such an image runs as one batch, and the
/// prefix cache key of each of its tokens covers all of them.
extension StageEngine.RequestCache {
    /// Returns whether each token of a step attends to the next one, or nil if the request's tokens
    /// never do. The result is empty for a step that carries only hashes.
    func joins(of step: Step) -> [Bool]? {
        guard hasImageValues, forward.shape.images.attention != .causal else { return nil }
        return ImageValues.joins(in: step.rows, shape: forward.shape)
    }

    /// Computes, keeps and returns the prefix cache keys of a step's tokens, given which of them
    /// attend to the next one.
    func addKeys(of step: Step, joins: [Bool]?, in pool: KeyValuePool) -> [Digest] {
        guard !prefix.isTagged else {
            return Array(prefix.digests.dropFirst(step.position).prefix(step.rowCount))
        }
        guard let joins else { return prefix.add(step) }
        guard step.isHashed else { return prefix.add(step, joins: joins) }
        // Hashes don't show whether a step is an image or text, so look for an image first. A wrong
        // guess can only miss.
        let keys = prefix.add(step, joins: (1...step.rowCount).map { $0 < step.rowCount })
        if let first = keys.first, pool.hasPage(of: first) { return keys }
        return prefix.add(step, joins: Array(repeating: false, count: step.rowCount))
    }
}
