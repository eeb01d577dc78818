/// A marker field that forces the compiler to keep the enclosing value in memory and access it by
/// address.
///
/// Without it, the compiler splits a core into its hundreds of fields in every method that only
/// reads it, and checks the ownership of each. That adds minutes to the build.
public struct InMemory: Sendable {
    /// An existential has no known size during lowering, which is this field's only purpose.
    private let marker: (any Sendable)? = nil

    public init() {}
}
