public import Primitives
public import Tasks

/// Whose sandboxed programs a computer's owner allows it to run, as set by `bored node --jobs`.
public struct JobPermission: Hashable, Sendable {
    public var allowsAnyone = false
    /// Whether the members of the computer's fleet or circle may run programs on it.
    public var allowsCircle = false
    /// The keys whose signed programs anyone may run on the computer.
    public var publishers: [PublicKey] = []

    public static let nobody = JobPermission()
    public static let anyone = JobPermission(allowsAnyone: true)

    public func allows(_ inquiry: TaskInquiry) -> Bool {
        allowsAnyone || allowsCircle && inquiry.isInCircle
            || inquiry.publisher.map(publishers.contains) == true
    }
}
