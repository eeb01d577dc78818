import Chats
import Gateway
import Generating
import Primitives

extension Principal {
    /// The account under which a request runs, which selects its prefix cache.
    ///
    /// - Parameter meter: The request's meter, which only a customer has.
    func account(_ meter: UsageMeter?) -> (any RequestAccount)? {
        switch self {
        case .owner: return nil
        case .phone(let id): return PhoneAccount(customerID: id)
        case .customer(let id):
            precondition(meter?.customerID == id, "a customer's request has no meter")
            return meter
        }
    }

    var isCustomer: Bool { if case .customer = self { true } else { false } }
}

/// An account without limits, which keeps a phone out of the owner's caches.
private struct PhoneAccount: RequestAccount {
    let remainingTokenCount: Int? = nil
    let customerID: CustomerID
    var hasOwnModels: Bool { true }
    var refusal: any Error { GatewayError(.forbidden, "That model is not allowed.") }

    func checkAccess(to model: ModelTraits) {}
    func reserve(prompts: [Int], responseCount: Int, model: String) {}
    func begin(prompt index: Int) {}
    func take(responseTokenCount count: Int, cachedCount: Int) -> Bool { true }
}
