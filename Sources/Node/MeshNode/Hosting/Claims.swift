package import Circle
package import Policies
package import Primitives

/// Every reason for which a computer has a model, strongest first. The table is derived from the
/// configuration, the policy and the circle's wishes whenever it is needed, and is never stored.
package struct Claims: Sendable {
    /// Where claims come from.
    package struct Sources: Sendable {
        package var authority = Authority.circle
        /// Whether the node serves the models that its circle asks for.
        package var takesModels = true
        package var configured: [Claim] = []
        /// The number of further configured models, whose manifests have yet to be found.
        package var soughtCount = 0
        package var policy: [NodeRules.Model] = []
        package var formerPolicy: [Digest] = []
        package var circle = SharedModels()
        /// The layers with which each update starts.
        package var updates = OrderedTable<Digest, LayerRange>()
        package var unannounced: [Claim] = []

        package init() {}
    }

    package let all: [Claim]
    /// One claim for each model that the policy or the circle wants here, as far as the catalog
    /// has places for them beside the configured models.
    package let shared: [Claim]

    package init(_ sources: Sources) {
        let listed =
            sources.policy.map { model in
                var claim = Claim(model.digest, sources.authority == .curator ? .catalog : .policy)
                claim.replicaCount = model.replicaCount
                return claim
            } + sources.formerPolicy.map { Claim($0, .formerPolicy) }
        let asked = sources.circle.entries.map {
            Claim(
                $0.model, sources.circle.isPinned($0.model) ? .pinned : .requested,
                isServed: $0.isServed && sources.takesModels)
        }
        let assigned =
            sources.circle.shares.map { Claim($0.model, .layout, layers: $0.layers) }
            + zip(sources.updates.keys, sources.updates.values).map {
                Claim($0, .update, layers: $1)
            }
        all = Array(
            [
                sources.configured, listed, asked.filter { $0.reason == .pinned },
                sources.authority.isManaged ? [] : assigned,
                asked.filter { $0.reason == .requested }, sources.unannounced,
            ].joined())

        let wanted = listed + asked.filter { claim in !listed.contains { $0.model == claim.model } }
        let configured = sources.configured.map(\.model)
        let room = max(0, Limits.modelsPerNode - configured.count - sources.soughtCount)
        shared =
            wanted.filter { configured.contains($0.model) }
            + wanted.filter { !configured.contains($0.model) }.prefix(room)
    }

    package func shared(on model: Digest) -> Claim? { shared.first { $0.model == model } }

    /// The layers that a node has to hold of a model that it serves, or nil if it chooses them.
    package func layers(of model: Digest) -> LayerRange? {
        all.first { $0.model == model && $0.reason.isAnnounced && $0.layers != nil }?.layers
    }

    /// The shared models that may give their places in the catalog to others, weakest first.
    package var dispensable: [Digest] {
        shared.reversed().map(\.model).filter { model in
            !all.contains { $0.model == model && $0.reason.protectsPlace }
        }
    }
}
