public import Pipelines

/// A chain that reads the rest of a prompt faster than a request's own.
public struct ReadingChain: Hashable, Sendable {
    /// Fewer tokens are not worth loading layers for.
    public static let leastTokenCount = 1_024

    public var stages: [StageAssignment]
    /// After how many generated tokens the response is worth moving back; nil for never.
    public var returnCount: Int?

    public init(_ stages: [StageAssignment], returnCount: Int?) {
        (self.stages, self.returnCount) = (stages, returnCount)
    }
}
