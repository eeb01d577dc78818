import Engine
import Mailboxes
import MeshNode
import Pipelines
import Platform
import Primitives
import Store
import Synchronization
import Tensors
import Transformers
import Wire

/// Hands a stage's orders to the engine, with what they need: their compiled constraints, and the
/// model's embedding and output head.
extension NodeLoop {
    mutating func begin(_ order: GenerationOrder, on model: Digest) {
        let manifest = node.manifest(model)?.manifest
        let loadHead: @Sendable () -> Void = { [engine, store, disk, compute] in
            let isTaken = disk.submit {
                let head = manifest.flatMap { try? store?.head(of: $0) }
                compute.submit { engine.install(head?.ends, in: head?.file, for: model) }
            }
            if !isTaken { engine.install(nil, for: model) }
        }
        submit(compute, otherwise: .stage(.declining(order))) { [engine, store, compute] _ in
            if engine.begin(order) { loadHead() }
            guard !order.constraints.isEmpty else { return }
            let isTaken = OrderConstraints.thread?.submit {
                let constraints = manifest.flatMap {
                    try? OrderConstraints.compile(order.constraints, for: $0, in: store)
                }
                compute.require { if engine.resume(order, with: constraints) { loadHead() } }
            }
            if isTaken != true { _ = engine.resume(order, with: nil) }
        }
    }
}

/// Compiles orders' constraints on a thread of its own, because a large schema takes long.
private enum OrderConstraints {
    static let thread = try? WorkerThread(name: "bored-constraints")
    private static let modelCount = 4
    /// The compilers of the latest models. Only `thread` uses them.
    private static let compilers = Mutex(OrderedTable<Digest, ConstraintCompiler>())

    static func compile(_ bytes: [UInt8], for manifest: ModelManifest, in store: ModelStore?) throws
        -> Constraints?
    {
        try compilers.withLock { compilers in
            guard
                var compiler = try compilers.remove(manifest.digest)
                    ?? store?.compiler(for: manifest)
            else { return nil }
            if compilers.count == modelCount { compilers.remove(compilers.keys[0]) }
            defer { compilers[manifest.digest] = compiler }
            return try compiler.compile(bytes)
        }
    }
}

extension ModelStore {
    fileprivate func head(of manifest: ModelManifest) throws
        -> (ends: EmbeddingAndHead, file: MappedFile?)
    {
        let bytes = try readPiece(manifest.pieces[0], isGuarded: true)
        let ends = try EmbeddingAndHead(bytes, shape: try ModelShape(decoding: manifest.shape))
        return (ends, bytes.owner as? MappedFile)
    }

    /// Nil if the disk has failed meanwhile, and the vocabulary may be wrong.
    fileprivate func compiler(for manifest: ModelManifest) throws -> ConstraintCompiler? {
        let (ends, file) = try head(of: manifest)
        let compiler = ConstraintCompiler(try ends.makeVocabulary())
        return file?.isLost == true ? nil : compiler
    }
}
