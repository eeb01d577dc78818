internal import Accounting
internal import Gossip
internal import Groups
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Policies
internal import Primitives
internal import Rendezvous
internal import Sessions
internal import Tasks
internal import Wire

/// Copies what a node's protocol cores know about its peers into plain values, so that decisions
/// such as chain selection can be made, and tested, without the cores.
extension Node {
    /// A snapshot of all counters of the node and its protocol cores.
    public var metrics: NodeMetrics {
        NodeMetrics(
            node: counters, sessions: sessions.counters, kademlia: kademlia.counters,
            gossip: gossip.counters, policies: policies.counters,
            pieces: pieceCore.counters, pipelines: pipelines.counters, groups: groups.counters,
            rendezvous: rendezvous.counters, accounting: accounting.journal.counters,
            tasks: tasks.output.counters, backlogTaskCount: tasks.backlogs.taskCount)
    }

    func holders(of model: Digest, among states: [SignedState]? = nil, at now: Instant)
        -> ModelHolders
    {
        ModelHolders(
            of: model, ownState: isTransient ? clientState(for: model) : gossip.ownState,
            ownRecord: record, peers: states ?? knownStates,
            ads: directory.adHolders.ads(for: model, at: now))
    }

    func planner(for request: RoutedRequest, at now: Instant) -> ChainPlanner {
        let holders =
            request.isLocal
            ? ModelHolders(
                of: request.model, ownState: clientState(for: request.model), ownRecord: record,
                peers: [], ads: [])
            : holders(of: request.model, among: states(for: request, at: now), at: now)
        let chain = pipelines.client.chain(of: request.id)
        let rivals = verifier.siblings(of: request.id).flatMap {
            $0.strangers + strangers(in: $0.id)
        }
        var request = request
        request.avoided += pipelines.client.nodesClosed(to: request.load.customer)
        if let curatedCatalog {
            request.avoided += holders.nodeIDs.filter {
                $0 != id && !curatedCatalog.admits(knownRecord(of: $0)?.software)
            }
        }
        let open = openStages(beside: request.id)
        var planner = ChainPlanner(
            for: request, chain: chain, holders: holders, open: open, refused: router.refusedLoads,
            links: links(to: holders.nodeIDs + chain.map(\.node), at: now),
            policy: verifier.policy, rivals: rivals, at: now)
        if chain.isEmpty, accounting.journal.isPaying, !planner.isCrowded {
            planner.shares = WorkShares(pay: accounting.client.recentPay, open: open)
        }
        return planner
    }

    func openStages(beside request: RequestID) -> OpenStages {
        var open = OpenStages()
        pipelines.client.forEachLiveStage(beside: request) { open.add($0, isBackground: $1) }
        return open
    }

    func links(to peers: [NodeID], at now: Instant) -> LinkTable {
        let origin = LinkTable.Origin(record, gossip, sessions)
        return LinkTable(from: origin, to: peers.map { profile(of: $0, at: now) }, at: now)
    }

    private func profile(of peer: NodeID, at now: Instant) -> PeerProfile {
        var profile = PeerProfile(peer, record: knownRecord(of: peer), gossip, sessions)
        profile.party = party(of: peer, profile.record)
        profile.isSuspected = profile.record.map { isSuspected($0, at: now) } ?? false
        profile.isInRegion = isInRegion(peer)
        profile.isStranger = isStranger(peer)
        return profile
    }

    /// The peers with which this node has an established session without a relay, ordered by ID.
    var directPeers: [DirectPeer] { sessions.directPeers(gossipLinks: gossip.activePeers) }
}
