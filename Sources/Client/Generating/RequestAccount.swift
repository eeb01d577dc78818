public import Chats
public import Primitives

/// The account of the customer that a request is for: which models it may use, and its quota. One
/// thread uses it at a time.
public protocol RequestAccount: Sendable {
    var customerID: CustomerID { get }

    /// Throws unless the customer may use the model that a request turned out to mean.
    func checkAccess(to model: ModelTraits) throws

    /// Sets aside quota for prompts with these token counts, or throws if too little is left.
    func reserve(prompts: [Int], responseCount: Int) throws

    /// Charges for one of the prompts, whose computation starts.
    func begin(prompt index: Int)

    /// Charges for generated tokens. Returns false if the response must end.
    func charge(responseTokenCount count: Int) -> Bool

    /// Releases the quota that a request reserved and did not use.
    func settle()
}

extension RequestAccount {
    func mayUse(_ model: ModelTraits) -> Bool { (try? checkAccess(to: model)) != nil }
}
