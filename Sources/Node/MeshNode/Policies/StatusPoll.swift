internal import Identity
internal import Policies
internal import Primitives

/// Collects the status reports of the fleet nodes that a client connects to.
struct StatusPoll: Sendable {
    private var reportsByNode = OrderedTable<NodeID, MemberReport>()

    /// One report for each node that the client has met, ordered by ID.
    var reports: [MemberReport] { reportsByNode.values }

    /// Asks a newly connected node for its status, unless it has already sent it.
    mutating func peerEstablished(
        _ peer: NodeRecord, presenting certificate: Certificate?, into outgoing: inout MessageQueue
    ) {
        guard reportsByNode.count < Limits.surveyNodeCount, !peer.isTransient,
            reportsByNode[peer.id]?.status == nil, let certificate
        else { return }
        let followsPolicies = peer.flags.contains(.followsPolicies)
        reportsByNode[peer.id] = MemberReport(
            node: peer.id, certificate: certificate, software: peer.software,
            followsPolicies: followsPolicies)
        if followsPolicies { outgoing.send(PolicyMessage.askStatus.encoded, to: peer.id) }
    }

    /// Keeps a node's status if it was asked for it.
    mutating func receive(_ status: MemberStatus, from peer: NodeID) {
        reportsByNode.update(peer) { $0.status = status }
    }
}
