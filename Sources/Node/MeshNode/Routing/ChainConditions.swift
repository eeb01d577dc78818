/// The state of a request's chain, as far as it decides how much speculation is worthwhile.
public struct ChainConditions: Hashable, Sendable {
    /// Whether a step may be sent before the draft tokens that precede it are verified.
    public var acceptsTentativeSteps: Bool
    /// Whether the entry or a stage pays for its traffic.
    public var isMetered: Bool
    /// The recent number of concurrent requests on the busiest stage.
    public var requestCount: Double
}
