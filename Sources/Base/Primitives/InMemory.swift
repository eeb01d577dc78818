/// A marker field that forces the compiler to keep the enclosing value in memory and access it by
/// address.
///
/// Without it, the compiler splits a core into its hundreds of fields in every method that only
/// reads it, and checks the ownership of each. That adds minutes to the build.
public struct InMemory: Sendable {
    /// An unused existential field. Its size is unknown when the compiler lowers types, which
    /// forces the enclosing value to stay in memory and so shortens the build.
    private let marker: (any Sendable)? = nil

    public init() {}
}
