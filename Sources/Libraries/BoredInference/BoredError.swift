/// An error from the BoredMesh libraries, with a message that can be shown to a user.
public struct BoredError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    package init(_ description: String) { self.description = description }

    /// Runs `body`, turning the error types of the internal modules into a `BoredError`.
    package static func catching<Value>(_ body: () throws -> Value) throws(BoredError) -> Value {
        do { return try body() } catch { throw BoredError("\(error)") }
    }
}
