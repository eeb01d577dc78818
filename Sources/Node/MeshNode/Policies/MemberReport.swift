public import Identity
public import Policies
public import Primitives

/// What a client has learned about one node of its fleet, for `bored fleet status`.
public struct MemberReport: Sendable {
    public let node: NodeID
    /// The fleet certificate that a node presented, which says which member it is.
    public let certificate: Certificate
    public let software: SoftwareVersion?
    /// Whether a node's software is new enough to follow policies and report its status.
    public let followsPolicies: Bool
    /// A node's own account of its state and work, or nil if it has not sent one.
    public internal(set) var status: MemberStatus?
}
