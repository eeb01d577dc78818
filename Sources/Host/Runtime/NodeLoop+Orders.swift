import Engine
import Mailboxes
import MeshNode
import Pipelines
import Platform
import Primitives
import Store
import Tensors
import Transformers
import Wire

/// Hands a stage's orders to the engine, with the embedding and output head that they need.
extension NodeLoop {
    mutating func begin(_ order: GenerationOrder, on model: Digest) {
        let manifest = node.manifest(model)?.manifest
        submit(compute, otherwise: .stage(.declining(order))) { [engine, store, disk, compute] _ in
            guard engine.begin(order) else { return }
            let isTaken = disk.submit {
                let head = manifest.flatMap { try? store?.head(of: $0) }
                compute.submit { engine.install(head?.ends, in: head?.file, for: model) }
            }
            if !isTaken { engine.install(nil, for: model) }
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
}
