public import Pipelines
public import Primitives

/// What a request will send through its chain. The activation format limits which nodes can serve
/// it; the counts are estimates that only steer the choice among them.
public struct RequestLoad: Hashable, Sendable {
    public var precision: Precision
    public var promptTokenCount: Int
    public var responseTokenCount: Int
    /// The customer that a request's work is billed to.
    public var customer = CustomerID.owner
    /// The floats that each token of a request with images carries after its activations. They are
    /// few or mostly zeros, so link costs ignore them.
    public var imageValueCount = 0
    /// The stages that may have the start of the prompt in their prefix caches.
    public var preferredChain: [StageAssignment] = []
    /// The node on the client's computer, whose layers take the same memory as the client's.
    public var localNode: NodeID?
    /// Whether the client withdraws the request from nodes that its other requests need.
    public var isBackground = false

    public init(
        precision: Precision = .full, promptTokenCount: Int = 0, responseTokenCount: Int = 1
    ) {
        self.precision = precision
        self.promptTokenCount = promptTokenCount
        self.responseTokenCount = min(max(responseTokenCount, 1), NodeSettings.usualResponseCount)
    }

    /// Increases the cost of one generated token by its share of the prompt's cost. Chains are
    /// compared by cost per generated token, so the prompt is spread over the response.
    func withPromptShare(_ costOfRow: Int) -> Int {
        costOfRow.scaled(by: responseTokenCount + promptTokenCount, over: responseTokenCount)
    }
}
