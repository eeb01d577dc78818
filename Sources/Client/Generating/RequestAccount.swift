public import Chats
public import Primitives

/// The account of the customer that a request is for: which models it may use, and its quota.
public protocol RequestAccount: Sendable {
    var customerID: CustomerID { get }
    /// Whether the customer has a list of models, in place of those that the fleet offers.
    var hasOwnModels: Bool { get }
    /// The error for a model that the customer may not use.
    var refusal: any Error { get }
    /// The tokens of the customer's quota that no request has used or holds, or nil without one.
    var remainingTokenCount: Int? { get }

    /// Throws unless the customer may use the model that a request turned out to mean.
    func checkAccess(to model: ModelTraits) throws

    /// Sets aside quota for prompts with these token counts, in place of any earlier ones. Throws
    /// if too little is left.
    func reserve(prompts: [Int], responseCount: Int, model: String) throws

    /// Counts one of the prompts, whose computation starts.
    func begin(prompt index: Int)

    /// Counts generated tokens, and prompt tokens that turned out to be cached. Returns false if
    /// the response must end.
    func take(responseTokenCount count: Int, cachedCount: Int) -> Bool
}

extension RequestAccount {
    func mayUse(_ model: ModelTraits) -> Bool { (try? checkAccess(to: model)) != nil }

    /// Whether a model is on offer to the customer, given those of the fleet's policy.
    func isOffered(_ model: Digest, among offered: [Digest]) -> Bool {
        hasOwnModels || offered.isEmpty || offered.contains(model)
    }
}
