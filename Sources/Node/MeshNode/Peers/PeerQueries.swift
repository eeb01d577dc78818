internal import Identity
internal import Primitives
internal import Sessions

/// What the sessions alone tell about a node's peers.
extension SessionCore {
    /// The peers to ask for node states. A reply is long, so metered ones are the last resort.
    var informants: [NodeID] {
        let peers = establishedPeers
        let unmetered = peers.filter { record(of: $0)?.isMetered == false }
        return unmetered.isEmpty ? peers : unmetered
    }

    /// The ID under which a connected peer pays and is paid: its fleet member, or else its own.
    func member(of peer: NodeID) -> NodeID { certificate(of: peer)?.member ?? peer }

    func keepsAccounts(_ peer: NodeID) -> Bool {
        record(of: peer)?.flags.contains(.keepsAccounts) == true
    }

    /// A snapshot of a peer, if the session with it is established and uses no relay.
    func directPeer(_ id: NodeID) -> DirectPeer? {
        guard let address = directAddress(of: id), let record = record(of: id) else { return nil }
        var peer = DirectPeer(record, at: address)
        peer.heardAt = heardAt(from: id)
        peer.minimumRoundTrip = minimumRoundTrip(to: id)
        return peer
    }
}
