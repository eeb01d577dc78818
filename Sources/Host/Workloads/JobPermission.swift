public import Primitives
public import Tasks
import Trust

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
        var (node, peer) = (PeerPermissions(), PeerRelation())
        (node.runsProgramsOfAnyone, node.runsProgramsOfCircle) = (allowsAnyone, allowsCircle)
        peer.isInCircle = inquiry.isInCircle
        let isListed = inquiry.publisher.map(publishers.contains) == true
        return node.refusal(of: .runProgram(isFromListedPublisher: isListed), by: peer) == nil
    }
}
