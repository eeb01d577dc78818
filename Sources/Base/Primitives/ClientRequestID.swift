/// Names what a client asks, from its connection to its last answer. Whoever takes the request
/// chooses the number; no two that are under way in one place have the same.
public struct ClientRequestID: Hashable, Comparable, Sendable {
    public let number: UInt64

    public init(number: UInt64) { self.number = number }

    public static func < (left: ClientRequestID, right: ClientRequestID) -> Bool {
        left.number < right.number
    }
}
