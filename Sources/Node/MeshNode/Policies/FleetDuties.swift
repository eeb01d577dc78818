internal import Accounting
internal import Circle
internal import Pipelines
internal import Policies
internal import Primitives
internal import Wire

/// Decides what a node does to obey its fleet's policy: which of its rules apply, when to look for
/// its models, and when to stop serving those that have left it.
struct FleetDuties: Sendable {
    /// How often a node looks again for a model that its fleet's policy lists and it doesn't serve.
    private static let searchInterval = Interval.seconds(10)

    private(set) var rules = NodeRules()
    private(set) var followsPreviousRules = false
    /// The models that a node serves for its fleet's policy. Empty if its owner has opted out.
    private(set) var models: [NodeRules.Model] = []
    private let own: NodeID
    /// The limits that the node's owner has set. Where the fleet sets one too, the lower counts.
    private let ownerRules: NodeRules
    private let takesModels: Bool
    /// The sequence number of the fleet policy whose rules a node obeys, or 0 if there is none.
    private var sequence: UInt64 = 0
    private var retirement = ModelRetirement()
    private var nextSearch = Instant.origin

    init(own: NodeID, settings: NodeSettings) {
        var ownerRules = settings.ownerRules
        ownerRules.memoryByteLimit = settings.memoryByteCount
        (self.own, self.ownerRules, takesModels) = (own, ownerRules, settings.circle.takesModels)
    }

    /// The models of a fleet's policy, followed by those that have left it but are still served.
    var servedModels: [Digest] { models.map(\.digest) + retirement.models }
    var formerModels: [Digest] { retirement.models }

    /// The memory that a node offers for weights.
    var memoryByteCount: UInt64 {
        min(ownerRules.memoryByteLimit ?? .max, rules.memoryByteLimit ?? .max)
    }

    /// Adopts the rules that a policy has for this node. Returns false, and changes nothing, if
    /// they are in an unknown format.
    mutating func obey(_ policy: SignedPolicy, in catalog: ModelCatalog, at now: Instant) -> Bool {
        guard let rollout = try? Rollout(decoding: policy.rules) else { return false }
        let served = servedModels.filter { catalog[$0]?.isServed == true }
        (rules, sequence) = (rollout.rules(for: own), policy.sequence)
        followsPreviousRules = !rollout.includes(own)
        models = takesModels ? rules.models : []
        retirement.change(from: served, to: models.map(\.digest), at: now)
        nextSearch = now
        return true
    }

    /// Serves a curated swarm's models. Former ones get no grace, since strangers could prolong it.
    mutating func serveOnly(_ digests: [Digest]) {
        (models, nextSearch) = (digests.map { NodeRules.Model($0) }, .origin)
    }

    /// The policy's models that the node doesn't serve yet, if it is time to look for them again.
    mutating func takeMissingModels(
        in catalog: ModelCatalog, aliases: ModelAliases, at now: Instant
    )
        -> [Digest]
    {
        guard nextSearch <= now else { return [] }
        nextSearch = now + Self.searchInterval
        return models.map(\.digest).filter { catalog[aliases.resolve($0)]?.isServed != true }
    }

    /// Removes and returns the models that have left the policy and are no longer needed.
    ///
    /// - Parameters:
    ///   - running: The former models on which this node is running a request.
    ///   - states: The states of this node and its neighbors.
    ///   - layerCount: Returns a model's number of layers, if its manifest is known.
    ///   - isCrowdedOut: Returns whether other models take the memory that a model needs.
    mutating func takeRetiredModels(
        running: [Digest], states: [NodeState], aliases: ModelAliases,
        layerCount: (Digest) -> Int?, isCrowdedOut: (Digest) -> Bool, at now: Instant
    ) -> [Digest] {
        let wanted = models.map { aliases.resolve($0.digest) }
        let idle = states.filter { $0.presence == .idle }
        // A former model may hold the weights of a current one that only has a new name.
        let used = retirement.models.filter { model in
            wanted.contains(model) || running.contains(model)
                || idle.contains { $0.demand(for: model) > 0 }
        }
        let areHeld = wanted.allSatisfy { model in
            guard let count = layerCount(model) else { return false }
            let holdings = idle.compactMap { $0.holding(of: model) }
            return (0..<count).allSatisfy { layer in holdings.contains { $0.layers.contains(layer) }
            }
        }
        let mayGiveWay = areHeld || wanted.contains(where: isCrowdedOut)
        return retirement.takeRetired(used: used, mayGiveWay: mayGiveWay, at: now)
    }

    /// The part of a node's status report that says how it follows the policy, and what it serves.
    func status(of catalog: ModelCatalog, aliases: ModelAliases) -> MemberStatus {
        var status = MemberStatus()
        (status.policySequence, status.followsPreviousRules) = (sequence, followsPreviousRules)
        status.overrides = OwnerOverrides(owner: ownerRules, takesModels: takesModels, fleet: rules)
        let unknown = models.map(\.digest).filter { catalog[aliases.resolve($0)] == nil }
        status.models =
            catalog.servedEntries.map { entry in
                MemberStatus.Model(
                    entry.manifest.manifest.digest, name: entry.name, layers: entry.holding.layers)
            } + unknown.map { MemberStatus.Model($0, name: "", layers: LayerRange(0, 0)) }
        return status
    }
}

extension Rollout {
    /// The models of the current rules, and of the previous ones while any node follows those.
    var servedModels: [Digest] {
        (current.models + (percent < 100 ? previous.models : [])).map(\.digest)
    }
}

extension PaymentTerms {
    /// The rate to tell a node's owner about: the first that is new, or the latest if all are.
    func newRate(since old: PaymentTerms?) -> Rate? {
        guard let old else { return rates.last }
        return rates.first { !old.rates.contains($0) }
    }
}

extension MemberStatus {
    mutating func add(work: AccountingCounters, stages: PipelineCounters) {
        (milliunits, tokenCount) = (work.milliunits, work.tokens)
        requestCount = stages.stagesOpened
        failureCount = stages.stagesRefused + stages.stepsRefused + stages.stagesExpired
    }
}

extension NodeState {
    /// The recent number of concurrent requests on a node's layers of a model, in tenths.
    func demand(for model: Digest) -> Int {
        zip(holdings, demands).first { $0.0.model == model }?.1 ?? 0
    }
}
