/// A wait that doubles with each use, from the lower bound of a range to its upper bound.
public struct Backoff: Hashable, Sendable {
    private let bounds: ClosedRange<Interval>
    /// The wait that `next` will return.
    public private(set) var wait: Interval

    public init(_ bounds: ClosedRange<Interval>) {
        self.bounds = bounds
        wait = bounds.lowerBound
    }

    @discardableResult
    public mutating func next() -> Interval {
        exchange(&wait, with: wait.doubled(1, upTo: bounds.upperBound))
    }

    public mutating func reset() { wait = bounds.lowerBound }
}

extension Interval {
    /// The backoff after `count` failures, for callers that count them anyway.
    public func doubled(_ count: Int, upTo limit: Interval) -> Interval {
        min(self * (1 << min(count, 62)), limit)
    }
}
