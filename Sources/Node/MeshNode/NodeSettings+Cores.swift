internal import Circle
internal import Gossip
internal import Identity
internal import Kademlia
internal import Pipelines
internal import Primitives
internal import Trust

/// Hands a node's settings to its protocol cores.
extension NodeSettings {
    func firstRecord(_ keys: NodeKeys, addresses: [PeerAddress]) -> NodeRecord {
        NodeRecord(
            keys: keys, sequence: firstSequence, addresses: addresses, flags: recordFlags,
            region: region, reach: Reach(), software: software, capabilities: capabilities,
            cacheByteCount: cacheByteCount)
    }

    func kademliaCore(_ record: NodeRecord, seed: UInt64) -> KademliaCore {
        KademliaCore(
            own: record, suite: suite, puzzleBitCount: puzzleBitCount, settings: kademlia,
            seed: seed)
    }

    func gossipCore(_ keys: NodeKeys, _ record: NodeRecord, seed: UInt64) -> GossipCore {
        GossipCore(
            keys: keys, record: record, settings: gossip, puzzleBitCount: puzzleBitCount,
            initialSequence: firstSequence, seed: seed)
    }

    func pipelineCore(_ keys: NodeKeys, _ record: NodeRecord) -> PipelineCore {
        PipelineCore(
            keys: keys, record: record, puzzleBitCount: puzzleBitCount, firstNumber: firstSequence,
            allowsPrefixCache: allowsPrefixCache, bufferByteLimit: bufferByteLimit)
    }

    /// What the settings say about a peer's permissions. The node adds what changes as it runs.
    func permissions(hasPolicy: Bool) -> PeerPermissions {
        var permissions = PeerPermissions()
        permissions.servesCircleDuring = circle.servesDuring
        (permissions.isClient, permissions.check) = (flags.contains(.transient), trust.check)
        (permissions.takesModels, permissions.isHome) = (circle.takesModels, circle.isHome)
        permissions.hasPolicy = hasPolicy || awaitsPolicy
        permissions.awaitsPolicy = !hasPolicy && awaitsPolicy
        return permissions
    }
}
