/// The state of a request's chain, as far as it decides about speculation and the size of steps.
public struct ChainConditions: Hashable, Sendable {
    /// Whether a step may be sent before the draft tokens that precede it are verified.
    public var acceptsTentativeSteps: Bool
    /// Whether the entry or a stage pays for its traffic.
    public var isMetered: Bool
    /// The recent number of concurrent requests on the busiest stage.
    public var requestCount: Double
    /// The tokens per second of the latest step, or 0 before the first.
    public var rowsPerSecond: Int
}
