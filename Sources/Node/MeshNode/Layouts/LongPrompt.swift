/// A prompt whose KV cache may not fit beside the weights.
package struct LongPrompt: Sendable {
    /// Shorter prompts are not worth waiting for the nodes to state their memory.
    private static let leastTokenCount = 1_024
    /// The tokens of a response for which a chain should have room too.
    private static let responseTokenCount = 2_048

    let tokenCount: Int
    let positionCount: Int

    package init?(tokenCount: Int, positionLimit: Int) {
        guard tokenCount >= Self.leastTokenCount else { return nil }
        self.tokenCount = tokenCount
        positionCount = max(tokenCount, min(positionLimit, tokenCount + Self.responseTokenCount))
    }

    init?(_ request: RoutedRequest) {
        self.init(tokenCount: request.load.promptTokenCount, positionLimit: request.positionLimit)
    }
}
