/// How fast a computer runs layers of one size and weight format.
public struct ComputeSpeed: Hashable, Sendable {
    /// The bytes of weights that a computer reads per second while generating tokens.
    public var bytesPerSecond: Double
    /// The multiply-adds that a computer performs per second while processing a prompt.
    public var multipliesPerSecond: Double

    public init(bytesPerSecond: Double, multipliesPerSecond: Double) {
        self.bytesPerSecond = bytesPerSecond
        self.multipliesPerSecond = multipliesPerSecond
    }
}
