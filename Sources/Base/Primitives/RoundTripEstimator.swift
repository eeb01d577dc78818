/// Estimates a smoothed round-trip time and its variation (RFC 6298 section 2) in integer
/// arithmetic.
public struct RoundTripEstimator: Hashable, Sendable {
    public private(set) var smoothed: Interval
    public private(set) var variation: Interval
    public private(set) var isMeasured = false

    /// Creates a round-trip time estimator that reports `initial` until the first sample arrives.
    public init(initial: Interval = .zero) {
        smoothed = initial
        variation = initial / 2
    }

    public mutating func add(_ sample: Interval) {
        guard isMeasured else {
            isMeasured = true
            (smoothed, variation) = (sample, sample / 2)
            return
        }
        let difference = smoothed > sample ? smoothed - sample : sample - smoothed
        variation = (variation * 3 + difference) / 4
        smoothed = (smoothed * 7 + sample) / 8
    }
}
