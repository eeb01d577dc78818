/// Keeps the value that has it as a member in memory, where it is worked on by its address.
///
/// Without it the compiler takes a core apart into all of its hundreds of fields wherever a method
/// only reads it, and checks each of them for ownership: a build of the cores takes minutes more.
public struct InMemory: Sendable {
    /// The size of an existential is not known to the compiler's lowering: that is all it is for.
    private let marker: (any Sendable)? = nil

    public init() {}
}
