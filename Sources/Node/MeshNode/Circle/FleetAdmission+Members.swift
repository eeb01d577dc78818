internal import Circle
internal import Identity
internal import Policies
internal import Primitives
internal import Wire

/// What follows for a node from its fleet's revocations and its household's member list.
extension FleetAdmission {
    /// Whether a node was revoked, or has left a household.
    func hasDeparted(_ node: NodeID) -> Bool {
        revocations.members.contains(node) || members?.hasDeparted(node) == true
    }

    /// The nodes that are in the circle of the node `own`, whether or not they are running.
    ///
    /// - Parameter member: Returns the member whose certificate a connected node has shown.
    func nodes(in circle: CircleCore, own: NodeID, member: (NodeID) -> NodeID?) -> [CircleMember] {
        // A computer that is out of its household knows only its own nodes.
        guard members == nil || isMember(own) else {
            return circle.members.filter { member($0.id) == self.member.id }
        }
        let listed = (members?.current ?? []).compactMap { entry in
            entry.node.map { CircleMember(id: $0, name: entry.label) }
        }
        return circle.members.filter { !hasDeparted($0.id) }
            + listed.filter { circle.member($0.id) == nil }
    }

    /// The secret under which the node `own` meets its fleet in the mainline DHT. The member list
    /// decides if it ever has, and otherwise the newer of the policy and the invitation.
    func rendezvousSecret(of own: NodeID, policy: SignedPolicy?, invited: RendezvousSecret?)
        -> Bytes32?
    {
        guard isMember(own) else { return nil }
        if let members, members.rendezvousRevision > 0, !isNewcomer {
            return members.rendezvousSecret
        }
        let isPolicyCurrent = policy?.sequence ?? 0 >= invited?.policySequence ?? 0
        return (isPolicyCurrent ? policy?.rendezvousSecret : invited)?.value
    }
}
