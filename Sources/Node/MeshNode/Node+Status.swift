internal import Accounting
internal import Circle
internal import Gossip
internal import Identity
internal import Pipelines
public import Policies
internal import Primitives
internal import Sessions
internal import Wire

/// Reports a node's status to its fleet, and collects the reports of other nodes.
extension Node {
    /// What this node reports to `bored fleet status`, or nil for a client and outside a fleet.
    public var memberStatus: MemberStatus? {
        guard !isTransient, settings.sessions.door != nil else { return nil }
        var status = MemberStatus()
        (status.name, status.presence) = (settings.circle.name, presence)
        status.policySequence = duties.sequence
        status.followsPreviousRules = duties.followsPreviousRules
        var owner = settings.ownerRules
        owner.memoryByteLimit = settings.memoryByteCount
        status.overrides = OwnerOverrides(
            owner: owner, takesModels: settings.circle.takesModels, fleet: duties.rules)
        let work = accounting.journal.counters
        (status.milliunits, status.tokenCount) = (work.milliunits, work.tokens)
        let counters = pipelines.counters
        status.requestCount = counters.stagesOpened
        status.failureCount =
            counters.stagesRefused + counters.stepsRefused + counters.stagesExpired
        let unknown = duties.models.map(\.digest).filter {
            catalog[sharing.aliases.resolve($0)] == nil
        }
        status.models =
            catalog.servedEntries.map { entry in
                MemberStatus.Model(
                    entry.manifest.manifest.digest, name: entry.name, layers: entry.holding.layers)
            } + unknown.map { MemberStatus.Model($0, name: "", layers: LayerRange(0, 0)) }
        return status
    }

    /// Makes a client ask each fleet node that it connects to from now on for its status.
    public mutating func beginStatusPoll() { statusPoll = OrderedTable() }

    /// The fleet nodes that a client has connected to since `beginStatusPoll`, ordered by ID.
    public var memberReports: [MemberReport] { statusPoll?.values ?? [] }

    mutating func pollStatus(of peer: NodeRecord) {
        guard let count = statusPoll?.count, count < Limits.surveyNodeCount, !peer.isTransient,
            statusPoll?[peer.id]?.status == nil,
            let certificate = sessions.certificate(of: peer.id)
        else { return }
        let followsPolicies = peer.flags.contains(.followsPolicies)
        statusPoll?[peer.id] = MemberReport(
            node: peer.id, certificate: certificate, software: peer.software,
            followsPolicies: followsPolicies)
        if followsPolicies { outgoing.send(PolicyMessage.askStatus.encoded, to: peer.id) }
    }
}
