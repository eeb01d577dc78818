import Pipelines
import Primitives
import Wire

/// The chains that ran recent prompts, so that a chat's next turn returns to its prefix cache.
struct RecentChains {
    /// A shorter prompt is computed again sooner than a poorer chain would cost.
    private static let leastTokenCount = 64

    private struct Entry {
        var model: Digest
        /// The length and hash of the first half of the prompt. Templates rewrite its end.
        var count: Int
        var hash: Int
        var chain: [StageAssignment]
        var until: Instant
    }

    private var entries: [Entry] = []

    mutating func add(_ chain: [StageAssignment], of model: Digest, prompt: [Int], at now: Instant)
    {
        guard prompt.count >= Self.leastTokenCount, !chain.isEmpty else { return }
        if entries.count == Limits.entryRequestCount { entries.removeFirst() }
        let half = prompt.prefix(prompt.count / 2)
        entries.append(
            Entry(
                model: model, count: half.count, hash: half.hashValue, chain: chain,
                until: now + Limits.cacheKeepTimeDefault))
    }

    /// Removes and returns the chain of the latest prompt that this one continues. Concurrent
    /// requests with a common prefix therefore still spread over the mesh.
    mutating func take(of model: Digest, prompt: [Int], at now: Instant) -> [StageAssignment] {
        entries.removeAll { $0.until <= now }
        let index = entries.lastIndex {
            $0.model == model && prompt.prefix($0.count).hashValue == $0.hash
        }
        return index.map { entries.remove(at: $0).chain } ?? []
    }
}
