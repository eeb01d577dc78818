public import Checkpoints
import Downloads
public import Platform
public import Store
import Transformers

/// How a model is to be stored.
public struct ImportOptions: Sendable {
    /// The model's name in the store; nil for the name in its files.
    public var name: String?
    /// The path or Hugging Face name of a LoRA adapter to merge. A merged model needs a `name`.
    public var adapter: String?
    /// The vision encoder's mmproj file: a local one, or for a download one in the repository.
    public var projector: String?
    public var isTextOnly = false
    /// Whether weights are expanded to the formats that older nodes can serve. Implies text only.
    public var isCompatible = false
    /// Whether the layers are stored across the circle even if the local disk has room for them.
    public var spreads = false
    /// Whether the stored model of this name has just been hashed.
    public var isVerified = false
    /// Whether another revision of a stored model takes its name. If not, it gets one of its own.
    public var mayUpdate = true

    public init() {}

    /// Whether a model that can see is imported with its vision encoder.
    public var includesVision: Bool { !isTextOnly && !isCompatible }

    /// The vision encoder to import with a model whose files are on this computer.
    var visionSource: VisionSource {
        projector.map { .projector(path: $0, isRequired: true) }
            ?? (includesVision ? .automatic : .none)
    }

    /// Whether `projector` names a file on this computer rather than one to download.
    var hasLocalFile: Bool { projector.map(ModelFiles.isThere) ?? false }

    /// The mmproj file to download with a GGUF model.
    var projectorChoice: ProjectorChoice {
        guard includesVision, !hasLocalFile else { return .none }
        return projector.map { .named($0) } ?? .best
    }

    /// The vision encoder to import with a downloaded model, given the path of the mmproj file that
    /// came with it.
    func visionSource(downloaded path: String?) -> VisionSource {
        path.map { .projector(path: $0, isRequired: projector != nil) } ?? visionSource
    }

    /// Reads a remote model's headers, and returns the model as these options would import it. The
    /// reason is set if its vision encoder can't be used.
    func plan(_ remote: RemoteModel, with download: ModelDownload) throws
        -> (model: PlannedModel, reason: String?)
    {
        var checkpoint = try download.open(remote)
        var reason: String?
        if let remoteProjector = try download.openProjector() {
            do throws(DataError) { try checkpoint.includeVision(projector: remoteProjector) } catch
            {
                reason = "\(error)"
            }
        } else if projector != nil || checkpoint.format == .safetensors {
            reason = try ModelFiles.addVision(from: visionSource, to: &checkpoint, at: "")
        }
        let outline = try self.outline(of: checkpoint)
        if let reason, projector != nil { throw DataError(reason) }
        let wanted = reason == nil ? remote : remote.withoutProjector
        return (PlannedModel(remote.source, outline, remote: wanted), reason)
    }

    /// Reads the layout that a checkpoint would have after an import with these options.
    func outline(of checkpoint: Checkpoint) throws(DataError) -> ModelOutline {
        var checkpoint = checkpoint
        if isCompatible { checkpoint.storagePolicy = .compatible }
        return try ModelOutline(checkpoint)
    }
}

extension ModelFiles {
    /// Opens a checkpoint for import, with a vision encoder from `source` if there is a usable one.
    public static func open(
        _ path: String, vision source: VisionSource, notify: (ImportNotice) -> Void
    ) throws(DataError) -> Checkpoint {
        var checkpoint = try open(path)
        if let reason = try addVision(from: source, to: &checkpoint, at: path) {
            notify(.visionUnusable(reason: reason))
        }
        return checkpoint
    }
}

extension ModelStore {
    /// Returns a checkpoint with the storage policy for its import. A model that is already stored
    /// as an older release imported it stays so, and importing it again changes nothing.
    public func prepared(
        _ checkpoint: Checkpoint, name: String?, isCompatible: Bool, notify: (ImportNotice) -> Void
    ) -> Checkpoint {
        var checkpoint = checkpoint
        if isCompatible { checkpoint.storagePolicy = .compatible }
        if let defect = MTPLayer.defect(in: checkpoint) {
            notify(.mtpLayerUnusable(reason: "\(defect)"))
        }
        guard !isCompatible, let older = olderImport(of: checkpoint, name: name) else {
            return checkpoint
        }
        notify(
            older.storagePolicy == .compatible
                ? .keepsOlderFormats : older.includesIndexer ? .keepsNoMTPLayer : .keepsShortContext
        )
        return older
    }
}
