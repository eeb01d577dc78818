internal import Gossip
internal import Identity
internal import Kademlia
internal import Primitives
internal import Sessions
internal import Wire

extension Census {
    /// Takes the states, sessions and provider records that have arrived in a client's cores.
    mutating func take(
        from gossip: borrowing GossipCore, _ sessions: borrowing SessionCore,
        _ kademlia: borrowing KademliaCore, _ holders: AdHolders, at now: Instant
    ) {
        for known in gossip.known.values { take(known.signed.state, at: now) }
        for id in awaitedNodes where sessions.isEstablished(id) { meet(id) }
        for block in searchedBlocks where !kademlia.isLookingUp(block.topic) {
            find(
                holders.ads(for: block.model, at: now).map { ($0.record.id, $0.holding) }, of: block
            )
        }
    }
}
