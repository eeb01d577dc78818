import Engine
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Synchronization
import Tensors
import Transformers
import Wire

/// Loads layers from the store into the engine. Reading them takes minutes from a hard disk, so it
/// has a thread of its own, and other models keep running meanwhile.
final class LayerLoader: Sendable {
    private let thread: WorkerThread
    private let compute: WorkerThread
    private let engine: StageEngine
    private let store: ModelStore?
    private let answers: Mailbox<NodeLoop.LoopAnswer>
    /// A client's model may exceed its memory, and is then better read as it is used.
    private let readsAhead: Bool
    /// The number of each model's latest load. Any other load gives up.
    private let loads = Mutex((count: 0, latest: [Digest: Int]()))

    init(
        _ settings: NodeLoopSettings, store: ModelStore?, engine: StageEngine,
        compute: WorkerThread,
        answers: Mailbox<NodeLoop.LoopAnswer>
    ) throws(SystemError) {
        thread = try WorkerThread(name: "bored-loader", isBackground: settings.isBackground)
        (self.store, self.engine, self.compute, self.answers) = (store, engine, compute, answers)
        readsAhead = settings.presence != nil
    }

    func load(_ layers: LayerRange, of manifest: ModelManifest, memory: [UInt64]) {
        let model = manifest.digest
        let number = loads.withLock { loads in
            loads.count += 1
            loads.latest[model] = loads.count
            return loads.count
        }
        let isWanted: @Sendable () -> Bool = { self.loads.withLock { $0.latest[model] == number } }
        thread.require { [self] in
            var pieces: [WeightBytes] = []
            for layer in layers.range where isWanted() {
                let piece = manifest.piece(ofLayer: layer)
                let isCopied = memory[layer] < piece.byteCount
                guard let bytes = try? store?.readPiece(piece, isGuarded: true, isCopied: isCopied)
                else { continue }
                let file = bytes.owner as? MappedFile
                if readsAhead, !isCopied { file?.populate() }
                // The layers may exceed the memory budget until the GPU has taken its part.
                if engine.kernels.device?.capacity != nil { file?.forgetPages() }
                pieces.append(bytes)
            }
            compute.require { [self, pieces] in
                if isWanted() { install(pieces, as: layers, of: manifest, memory: memory) }
            }
        }
    }

    private func install(
        _ pieces: [WeightBytes], as layers: LayerRange, of manifest: ModelManifest, memory: [UInt64]
    ) {
        var microseconds: Int?
        if pieces.count == layers.count, let shape = try? ModelShape(decoding: manifest.shape) {
            microseconds = try? engine.load(
                manifest.digest, shape: shape, layers: layers, pieces: pieces,
                memory: memory[layers.range].map { Int($0) })
        }
        if microseconds == nil, let store {
            answers.post(.disk(.piecesFound(manifest.digest, store.statuses(of: manifest))))
        }
        answers.post(.loaded(model: manifest.digest, layers, layerMicroseconds: microseconds))
    }

    func unload(_ model: Digest) {
        loads.withLock { $0.latest[model] = nil }
        compute.require { [engine] in engine.unload(model) }
    }

    func finish() {
        loads.withLock { $0.latest = [:] }
        thread.finish()
    }
}
