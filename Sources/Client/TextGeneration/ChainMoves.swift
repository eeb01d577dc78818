package import MeshNode
package import Pipelines
package import Primitives

/// Decides when a response changes its chain: to one that reads a long prompt faster, and back if
/// that one generates slower. A move is a new request that restores the old one's KV cache, and is
/// undone if it restores too little.
package struct ChainMoves: Sendable {
    private static let lookInterval = Interval.milliseconds(250)
    private static let moveLimit = 4

    /// Whether the stages keep a request's KV cache when it ends.
    private let isKept: Bool
    private var nextLook = Instant.origin
    /// The first look at the present chain, after it had restored its cached tokens.
    private var firstLook: (readCount: Int, at: Instant)?
    package private(set) var count = 0
    private var fallback: (chain: [StageAssignment], leastCount: Int)?
    /// The chain that generates faster, and the position from which moving there pays.
    private var generatingChain: (stages: [StageAssignment], position: Int)?

    package init(isKept: Bool) { self.isKept = isKept }

    /// Whether to look for a better chain now.
    package mutating func takeLook(readCount: Int, leftCount: Int, at now: Instant) -> Bool {
        guard leftCount >= ReadingChain.leastTokenCount, nextLook <= now, count < Self.moveLimit,
            isKept || readCount <= leftCount / 4
        else { return false }
        nextLook = now + Self.lookInterval
        firstLook = firstLook ?? (readCount, now)
        return true
    }

    /// The time that the present chain has taken for each token, or zero if it has read none.
    package func tokenTime(readCount: Int, at now: Instant) -> Interval {
        guard let firstLook, readCount > firstLook.readCount else { return .zero }
        return now.since(firstLook.at) / (readCount - firstLook.readCount)
    }

    package mutating func move(
        from chain: [StageAssignment], to next: ReadingChain, readCount: Int, leftCount: Int
    ) {
        count += 1
        fallback = (chain, readCount - max(leftCount / 4, readCount % Limits.blockPositionCount))
        if let count = next.returnCount, isKept {
            generatingChain = generatingChain ?? (chain, readCount + leftCount + count)
        }
    }

    /// The chain to move to once the response has begun, if any.
    package mutating func takeReturn(from chain: [StageAssignment], readCount: Int)
        -> [StageAssignment]?
    {
        guard let (next, position) = generatingChain, position <= readCount else { return nil }
        generatingChain = nil
        fallback = (chain, readCount - 2 * Limits.blockPositionCount)
        return next
    }

    /// Starts on a chain that has restored its cached tokens. Returns the chain to go back to for
    /// good, if the last move has lost too much.
    package mutating func takeFallback(restoredCount: Int) -> [StageAssignment]? {
        firstLook = nil
        guard let (chain, least) = fallback.take(), restoredCount < least else { return nil }
        (count, generatingChain) = (Self.moveLimit, nil)
        return chain
    }
}
