import Engine
import MeshNode
import Platform
import Primitives
import Runtime
import Service
import Store
import TextGeneration
import Transformers
import Wire

/// `bored prompt --private`: keeps the first and last layers on this machine or on trusted nodes.
enum PrivatePrompt {
    static let options: [OptionSpecification] = [
        .init(
            "private", .flag,
            "run the first and last layers locally, or on the nodes given with --trust"),
        .init(
            "private-layers", .value("N"),
            "private layers at each end (default: as many as fit in half of RAM, or 2 with --trust)"
        ),
    ]

    /// Where a prompt's layers run.
    enum Plan {
        /// The mesh runs all layers.
        case mesh
        case ends(PrivateLayers)
        /// The whole model runs locally and has been fetched into the store.
        case alone
    }

    private static func isWanted(_ settings: Settings) -> Bool {
        settings.flag("private") || settings.isSet("private-layers")
    }

    private static func layerCount(_ settings: Settings) throws -> Int? {
        try settings.integer("private-layers", in: 1...Limits.layerCount)
    }

    /// The number of layers at each end that only trusted nodes may run.
    static func trustedLayerCount(_ settings: Settings) throws -> Int {
        isWanted(settings) && !settings.list("trust").isEmpty ? try layerCount(settings) ?? 2 : 0
    }

    /// Fetches and loads the layers that run locally.
    static func plan(
        _ settings: Settings, _ model: TextModel, store: ModelStore, loop: inout NodeLoop
    ) throws -> Plan {
        guard isWanted(settings) else { return .mesh }
        let (manifest, all) = (model.manifest, model.manifest.layerCount)
        let trustedCount = try trustedLayerCount(settings)
        let count = trustedCount > 0 ? trustedCount : try layerCount(settings) ?? fitting(manifest)
        guard 2 * count >= all || model.shape.rowSize == model.shape.hiddenSize else {
            throw CommandError(
                "Every layer of \(manifest.name) receives the tokens, so all layers must be "
                    + "private. Use --private-layers \(all).")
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
                    "Fetching the private layers of \(model.name) stalled. Try again to resume, or "
                        + "lower --private-layers.")
            }
        }
    }
}
