public import Policies

extension MetricsText {
    /// Appends Prometheus metrics about a node's place in its fleet: its name and its policy.
    public mutating func add(_ member: MemberStatus) {
        add(
            "member_info", .gauge, "Always 1; the label is this node's name in its fleet.",
            [.init(1, [.init("member", member.name)])])
        add(
            "policy_sequence", .gauge, "Number of the fleet policy that this node obeys, or 0.",
            [.init(Double(member.policySequence))])
    }
}
