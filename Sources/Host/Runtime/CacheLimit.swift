/// The limit on an engine's KV caches, which follows the memory that is left for them.
package struct CacheLimit: Sendable {
    package var byteCount: Int
    private let bounds: ClosedRange<Int>

    package init(most: Int, isFixed: Bool) {
        byteCount = most
        bounds = (isFixed ? most : 0)...most
    }

    /// The limit for the room that is left now, or nil if the present one should stay.
    ///
    /// A prompt is admitted if it just fits, and its client then takes memory too. So while
    /// requests are being computed, caches may use up to half of a node's reserve.
    package func next(forRoom room: Int, isComputing: Bool) -> Int? {
        let limit = min(max(room, bounds.lowerBound), bounds.upperBound)
        let tolerance = bounds.upperBound / (isComputing ? 15 : 32)
        return limit > byteCount || byteCount - limit > tolerance ? limit : nil
    }
}
