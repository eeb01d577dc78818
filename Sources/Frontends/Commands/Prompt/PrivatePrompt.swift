import MeshNode
import Primitives
import Runtime
import Service
import Transformers
import Wire

/// `bored prompt --private`: the first and last layers run on this computer, or on trusted nodes.
enum PrivatePrompt {
    static let options: [OptionSpecification] = [
        .init(
            "private", .flag,
            "keep the first and last layers on this computer, or with --trust on those nodes"),
        .init(
            "private-layers", .value("N"),
            "so many at each end; by default what fits half of this computer's memory, or 2 "
                + "with --trust"
        ),
    ]

    enum Plan {
        /// Chains run all layers.
        case mesh
        case ends(PrivateLayers)
        /// All of the model fits here, and is in the store by now.
        case alone
    }

    private static func isWanted(_ settings: Settings) -> Bool {
        settings.flag("private") || settings.isSet("private-layers")
    }

    private static func layerCount(_ settings: Settings) throws -> Int? {
        try settings.integer("private-layers", in: 1...Limits.layerCount)
    }

    /// Layers at each end that none but trusted nodes may run.
    static func trustedLayerCount(_ settings: Settings) throws -> Int {
        isWanted(settings) && !settings.list("trust").isEmpty ? try layerCount(settings) ?? 2 : 0
    }

    /// Fetches and loads the layers that stay here.
    static func plan(
        _ settings: Settings, _ model: TextModel, store: ModelStore, loop: inout NodeLoop
    ) throws -> Plan {
        guard isWanted(settings) else { return .mesh }
        let (manifest, all) = (model.manifest, model.manifest.layerCount)
        let trustedCount = try trustedLayerCount(settings)
        let count = trustedCount > 0 ? trustedCount : try layerCount(settings) ?? fitting(manifest)
        guard 2 * count >= all || model.shape.rowSize == model.shape.hiddenSize else {
            throw CommandError(
                "Every layer of \(manifest.name) is told the tokens, so all have to be private: "
                    + "ask with --private-layers \(all).")
        }
        guard trustedCount == 0 else { return .mesh }
        let layers = (0..<all).filter { $0 < count || $0 >= all - count }
        try fetch(layers, of: manifest, store, patience: try settings.seconds("wait"), loop: &loop)
        guard layers.count < all else { return .alone }
        let engine = loop.engine
        let stages = try [LayerRange(0, count), LayerRange(all - count, all)].map {
            try LocalStage($0, of: manifest, in: store, kernels: engine.kernels, pool: engine.pool)
        }
        return .ends(
            PrivateLayers(
                first: stages[0], between: LayerRange(count, all - count), last: stages[1], on: loop
            ))
    }

    private static func fitting(_ model: ModelManifest) -> Int {
        let largest = model.layerPieces.map(\.byteCount).max() ?? 1
        return min(model.layerCount, max(1, Int(MachineMemory.byteCount / 4 / max(1, largest))))
    }

    private static func fetch(
        _ layers: [Int], of model: ModelManifest, _ store: ModelStore, patience: Interval,
        loop: inout NodeLoop
    ) throws {
        var missing = layers.filter { !store.isComplete(model.piece(ofLayer: $0)) }
        guard !missing.isEmpty else { return }
        let byteCount = missing.reduce(0) { $0 + model.piece(ofLayer: $1).byteCount }
        Console.note("(fetching \(missing.count) private layers, \(size(byteCount)), from peers)")
        loop.with { node, now, outbox in
            for layer in missing {
                node.fetch(model: model.digest, pieceIndex: layer + 1, at: now, into: &outbox)
            }
        }
        var (left, end) = ([Int?](), SystemClock.now() + patience)
        while !missing.isEmpty {
            for case .pieceReady(model.digest, let index) in try loop.turn(until: end) {
                missing.removeAll { $0 + 1 == index }
            }
            let counts = missing.map {
                loop.node.missingChunkCount(ofPiece: model.piece(ofLayer: $0))
            }
            if counts != left { (left, end) = (counts, SystemClock.now() + patience) }
            guard !loop.isSignalled else { throw AnswerError.cancelled }
            guard missing.isEmpty || SystemClock.now() < end else {
                throw CommandError(
                    "The private layers of \(model.name) stopped coming: ask again to go on from "
                        + "there, or keep fewer with --private-layers N.")
            }
        }
    }
}
