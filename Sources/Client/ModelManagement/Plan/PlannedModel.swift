import Checkpoints
import Downloads
import Primitives
import Store
import Transformers
import Wire

/// A model to plan for: its layout after import, and what must be downloaded to get it.
struct PlannedModel {
    /// The command-line argument that names this model.
    let source: String
    let outline: ModelOutline
    /// The digest of a model that is already in the store.
    private(set) var digest: Digest?
    /// The files of a model that has yet to be downloaded.
    private(set) var remote: RemoteModel?

    init(_ source: String, _ outline: ModelOutline, remote: RemoteModel? = nil) {
        self.source = source
        self.outline = outline
        self.remote = remote
    }

    /// Reads the layout of a stored model, or of a model's files on this computer.
    init(_ source: ModelSource, _ settings: Settings) throws {
        switch source {
        case .checkpoint(var checkpoint, let name):
            let vision = ModelFiles.isThere(name) ? try VisionOptions(settings).source : .none
            VisionOptions.tell(try ModelFiles.addVision(from: vision, to: &checkpoint, at: name))
            self.init(name, try ModelOutline(checkpoint, settings))
        case .stored(let model, let store):
            self.init(model.manifest, try ModelOutline(model, store: store))
        }
    }

    private init(_ manifest: ModelManifest, _ outline: ModelOutline) {
        source = manifest.name
        self.outline = outline
        digest = manifest.digest
    }

    /// The size of each of a model's pieces after import, starting with the embedding and head.
    var pieceByteCounts: [Int] { outline.pieceByteCounts + [outline.mtpByteCount] }
    var byteCount: Int { pieceByteCounts.reduce(outline.visionByteCount, +) }
    var workload: ModelWorkload { ModelWorkload(outline, pieceByteCounts: pieceByteCounts) }
}
