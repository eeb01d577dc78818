internal import Pipelines
internal import Primitives
internal import Wire

/// The other digests under which a node serves its models. A model's name is part of its digest, so
/// the same weights imported under two names are two models. A node that sees both announces its
/// layers under each, and the two then complete each other's chains. So do models that differ only
/// in their vision encoder, if their layers have the same shape.
struct ModelAliases: Hashable, Sendable {
    /// An alias, and the served model that it stands for.
    private struct Pair: Hashable {
        var alias: Digest
        var model: Digest
        /// Whether an alias has a vision encoder that the served model lacks.
        var hasOwnEncoder: Bool
    }

    private var pairs: [Pair] = []

    init() {}

    /// Finds the aliases of the models that a node serves among other known models.
    init(of served: [ModelManifest], among others: [ModelManifest]) {
        for other in others where !served.contains(where: { $0.digest == other.digest }) {
            guard let model = served.first(where: { $0.hasSameLayers(as: other) }),
                pairs.count < Limits.modelsPerNode
            else { continue }
            let hasOwnEncoder = other.visionIndex != nil && other.pieces != model.pieces
            pairs.append(
                Pair(alias: other.digest, model: model.digest, hasOwnEncoder: hasOwnEncoder))
        }
    }

    /// Adds the models that a neighbor announces to a list of manifests. The neighbor's own aliases
    /// are left out, or two nodes would keep a name alive forever.
    static func addModels(
        of holdings: [Holding], to models: inout [ModelManifest],
        manifest: (Digest) -> ModelManifest?
    ) {
        for (position, holding) in holdings.enumerated()
        where !models.contains(where: { $0.digest == holding.model }) {
            guard let model = manifest(holding.model) else { continue }
            let isAlias = holdings[..<position].contains {
                manifest($0.model)?.hasSameLayers(as: model) == true
            }
            if !isAlias { models.append(model) }
        }
    }

    static func isTwin(_ model: ModelManifest, of entries: [ModelEntry]) -> Bool {
        entries.contains { $0.manifest.manifest.hasSameLayers(as: model) }
    }

    /// The served model that a digest stands for, which is the digest itself unless it is an alias.
    func resolve(_ digest: Digest) -> Digest { pairs.first { $0.alias == digest }?.model ?? digest }

    /// A stage's work as the engine sees it, which knows each model by one digest.
    func resolve(_ work: StageWork) -> StageWork {
        switch work {
        case .openCache(var offer):
            offer.model = resolve(offer.model)
            return .openCache(offer)
        case .generate(var offer, let order):
            offer.model = resolve(offer.model)
            return .generate(offer, order)
        case .compute, .halt, .exportCache, .importCache, .tagRows, .closeCache: return work
        }
    }

    /// A served model's digest, followed by its aliases.
    func digests(of model: Digest) -> [Digest] {
        [model] + pairs.filter { $0.model == model }.map(\.alias)
    }

    /// Repeats a node's holdings under their aliases, after the real ones and as far as its
    /// gossiped state has room.
    func announce(in state: inout NodeState) {
        for pair in pairs {
            // The alias may be listed already, as a model that is only on disk.
            let hasAllPieces = state.holding(of: pair.alias)?.hasAllPieces == true
            if let own = state.holdings.firstIndex(where: { $0.model == pair.alias }) {
                state.holdings.remove(at: own)
                state.demands.remove(at: own)
            }
            guard state.holdings.count < Limits.modelsPerNode,
                let index = state.holdings.firstIndex(where: { $0.model == pair.model })
            else { continue }
            var holding = state.holdings[index]
            holding.model = pair.alias
            if pair.hasOwnEncoder { holding.hasAllPieces = hasAllPieces }
            state.holdings.append(holding)
            state.demands.append(state.demands[index])
            guard var pending = state.pending.first(where: { $0.model == pair.model }) else {
                continue
            }
            pending.model = pair.alias
            pending.hasAllPieces = holding.hasAllPieces
            state.pending.append(pending)
        }
    }
}

extension ModelManifest {
    /// Whether the stages of two models can stand in for each other, because the models differ at
    /// most in name, license and vision encoder.
    func hasSameLayers(as other: ModelManifest) -> Bool {
        guard visionIndex != nil || other.visionIndex != nil else {
            return hasSameWeights(as: other)
        }
        return pieces[..<(visionIndex ?? pieces.count)]
            == other.pieces[..<(other.visionIndex ?? other.pieces.count)]
            && shape == other.shape
            && (layerCount, hiddenSize, scheme) == (
                other.layerCount, other.hiddenSize, other.scheme
            )
    }
}
