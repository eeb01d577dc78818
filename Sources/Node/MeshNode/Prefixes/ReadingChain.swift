public import Pipelines
internal import Placement
internal import Primitives

/// A chain that reads the rest of a prompt faster than a request's own.
public struct ReadingChain: Hashable, Sendable {
    /// A prompt needs a few steps to keep two computers busy, however slow they are.
    public static let leastTokenCount = 3 * Limits.promptStepRowCount

    public var stages: [StageAssignment]
    /// After how many generated tokens the response is worth moving back; nil for never.
    public var returnCount: Int?

    public init(_ stages: [StageAssignment], returnCount: Int?) {
        (self.stages, self.returnCount) = (stages, returnCount)
    }
}

extension ReadingPlan.Prompt {
    /// Another chain can take over only the whole blocks of what has been read.
    init(_ load: RequestLoad, readCount: Int, tokenTime: Interval) {
        self.init(
            tokenCount: load.promptTokenCount, readCount: readCount,
            repeatedCount: readCount % Limits.blockPositionCount,
            speedup: PipelineSettings.promptSpeedup, tokenTime: tokenTime)
    }
}
