internal import Tasks
internal import Trust

extension TaskPeer {
    /// Sets what the peer may ask of this node's worker.
    mutating func grant(
        _ permissions: PeerPermissions, by relation: PeerRelation, payment: PeerPayment
    ) {
        isInCircle = relation.isInCircle
        refusal = permissions.refusal(of: .runTask(payment), by: relation)
            .map { $0 == .busy ? .busy : .forbidden }
        mayGetInputs = permissions.refusal(of: .forwardInputs, by: relation) == nil
    }
}
