public import Primitives

/// What a request will send through its chain. The activation format limits which nodes can serve
/// it; the counts are estimates that only steer the choice among them.
public struct RequestLoad: Hashable, Sendable {
    public var activations: ActivationFormat
    public var promptTokenCount: Int
    public var responseTokenCount: Int

    public init(
        activations: ActivationFormat = .f32, promptTokenCount: Int = 0, responseTokenCount: Int = 1
    ) {
        self.activations = activations
        self.promptTokenCount = promptTokenCount
        self.responseTokenCount = min(max(responseTokenCount, 1), NodeSettings.usualResponseCount)
    }

    /// A chain is chosen by the cost of one token. This spreads the prompt over those tokens.
    func withPromptShare(_ costOfRow: Int) -> Int {
        costOfRow.scaled(by: responseTokenCount + promptTokenCount, over: responseTokenCount)
    }
}
