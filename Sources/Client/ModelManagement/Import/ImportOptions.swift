import Checkpoints
import Downloads
import Platform
import Store

extension OptionSpecification {
    static let textOnly = OptionSpecification(
        "text-only", .flag, "leave out the vision encoder, so that older nodes can serve the model")
    static let projector = OptionSpecification(
        "mmproj", .value("FILE"),
        "the vision encoder of a GGUF model (default: the mmproj file beside it)")
}

/// The options by which a command that imports or plans a model selects its vision encoder.
struct VisionOptions {
    private var isWanted = true
    /// The value of `--mmproj`: a local file, or for a download a file in the model's repository.
    private var file: String?

    init() {}

    init(_ settings: Settings) throws {
        isWanted = !settings.flag("text-only") && !settings.flag("compatible")
        file = settings.string("mmproj")
        guard isWanted || file == nil else {
            throw UsageError("--mmproj can't be combined with --text-only or --compatible.")
        }
    }

    /// The vision encoder to import with a model whose files are on this computer.
    var source: VisionSource {
        file.map { .projector(path: $0, isRequired: true) } ?? (isWanted ? .automatic : .none)
    }

    /// Whether `--mmproj` names a file on this computer rather than one to download.
    var hasLocalFile: Bool { file.map(ModelFiles.isThere) ?? false }

    /// The mmproj file to download with a GGUF model.
    var projectorChoice: ProjectorChoice {
        guard isWanted, !hasLocalFile else { return .none }
        return file.map { .named($0) } ?? .best
    }

    /// The vision encoder to import with a downloaded model, given the path of the mmproj file that
    /// came with it.
    func source(downloaded path: String?) -> VisionSource {
        path.map { .projector(path: $0, isRequired: file != nil) } ?? source
    }

    /// Reads a remote model's headers, and returns the model as these options would import it. The
    /// reason is set if its vision encoder can't be used.
    func plan(_ remote: RemoteModel, with download: ModelDownload, _ settings: Settings) throws
        -> (model: PlannedModel, reason: String?)
    {
        var checkpoint = try download.open(remote)
        var reason: String?
        if let projector = try download.openProjector() {
            do throws(DataError) { try checkpoint.includeVision(projector: projector) } catch {
                reason = "\(error)"
            }
        } else if file != nil || checkpoint.format == .safetensors {
            reason = try ModelFiles.addVision(from: source, to: &checkpoint, at: "")
        }
        let outline = try ModelOutline(checkpoint, settings)
        if let reason, file != nil { throw DataError(reason) }
        let wanted = reason == nil ? remote : remote.withoutProjector
        return (PlannedModel(remote.source, outline, remote: wanted), reason)
    }

    /// Tells the user why a model is imported without its vision encoder.
    static func tell(_ reason: String?) {
        guard let reason else { return }
        Console.note(
            "(No vision encoder is included, so the model accepts only text. "
                + "\(TerminalText.shown(reason)))")
    }
}

extension ModelFiles {
    /// Opens a checkpoint for import, with a vision encoder from `source` if there is a usable one.
    /// Tells the user about an unusable one.
    static func open(_ path: String, vision source: VisionSource) throws(DataError) -> Checkpoint {
        var checkpoint = try open(path)
        VisionOptions.tell(try addVision(from: source, to: &checkpoint, at: path))
        return checkpoint
    }
}
