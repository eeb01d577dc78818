/// The random number that stands for one of an API server's customers, so that work can be billed
/// to the customer without telling the stages a name.
public struct CustomerID: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The customer ID of requests that were made without a customer's API key.
    public static let owner = CustomerID(rawValue: 0)

    public static func < (one: CustomerID, other: CustomerID) -> Bool {
        one.rawValue < other.rawValue
    }
}

extension CustomerID: CustomStringConvertible {
    /// A customer ID as 16 hexadecimal digits.
    public var description: String {
        let digits = String(rawValue, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}
