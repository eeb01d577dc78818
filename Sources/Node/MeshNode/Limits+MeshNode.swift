internal import Policies
public import Primitives

extension Limits {
    /// The most renewed fleet certificates that one call of `Node.send` takes.
    public static let certificatesPerMessage = renewalsPerMessage
}
