public import Primitives

extension Limits {
    /// The most holders per layer that a fleet's policy can ask for in one neighborhood.
    public static let policyReplicaCount = 32
    /// The most daily periods of work in a fleet's policy.
    public static let policyPeriodCount = 24
    /// How long a node waits for a policy that it has asked a peer for, and how often it asks.
    public static let policyAnswerTime = Interval.seconds(3)
    public static let policyAskCount = 5
    /// The most earlier policies that a node keeps for their payment terms.
    public static let earlierPolicyCount = 8
    /// The most node IDs that a status report names as being in use on two computers.
    public static let clonedNodeCount = 16
    /// How many peers are told of a new policy at once, and the pause before the next ones.
    static let policyFanOut = (count: 32, interval: Interval.milliseconds(20))
    /// The size limit of the member's name and of each model's name in a status report.
    static let statusNameByteCount = 255
    /// The most renewed fleet certificates in one message. Further ones are ignored.
    public static let renewalsPerMessage = 64
    /// The most renewed certificates that a node holds for absent fleet members. The one that
    /// expires first is dropped.
    static let heldCertificateCount = 1_024
}
