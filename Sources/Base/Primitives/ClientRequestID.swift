/// Identifies a client's request from its arrival to the end of its response. The component that
/// accepts the request picks the number, which is unique among its active requests.
public struct ClientRequestID: Hashable, Comparable, Sendable {
    public let number: UInt64

    public init(number: UInt64) { self.number = number }

    public static func < (left: ClientRequestID, right: ClientRequestID) -> Bool {
        left.number < right.number
    }
}
