import Adapters
import Checkpoints
import Downloads
import Identity
import JSON
import Platform
import Primitives
import Store
import Tensors
import Wire

extension OptionSpecification {
    static let adapter = OptionSpecification(
        "adapter", .value("ADAPTER"),
        "merge a LoRA adapter: a PEFT directory, a GGUF file or a Hugging Face repository")
}

/// The `--adapter` option of `bored model import` and `get`, which stores a model with an adapter
/// merged into it.
struct AdapterImport {
    private let adapter: AdapterFile
    private let hasTokenizer: Bool
    private let name: String
    private let folder: TargetDirectory
    private let settings: Settings

    /// Opens the adapter that a command names, downloading it if necessary. Returns nil if the
    /// command names none.
    init?(_ settings: Settings, into folder: TargetDirectory) throws {
        guard let word = settings.string("adapter") else { return nil }
        guard let name = settings.string("name") else {
            throw UsageError("--adapter makes a new model. Give it a name with --name.")
        }
        try ImportCommand.requireUsableName(settings)
        (self.name, self.folder, self.settings) = (name, folder, settings)
        func open(_ path: String) throws -> (AdapterFile, Bool) {
            (try AdapterFiles.open(path), AdapterFiles.hasTokenizer(at: path))
        }
        guard !Self.isLocal(word) else {
            (adapter, hasTokenizer) = try folder.read { try open(word) }
            return
        }
        let desk = try folder.desk()
        (adapter, hasTokenizer) = try desk.user.act {
            let files = try Self.download(word, to: desk, settings)
            // The open adapter's memory mapping outlives its files.
            defer { files.remove() }
            return try open(files.path)
        }
    }

    /// Whether an adapter's name is a path. One that starts with an existing directory is, so that
    /// a mistyped path is not sent to Hugging Face.
    private static func isLocal(_ word: String) -> Bool {
        let words = word.split(separator: "/")
        return GetCommand.isFile(word) || words.count < 2 || ModelFiles.isThere(String(words[0]))
    }

    private static func download(
        _ word: String, to desk: TargetDirectory.Desk, _ settings: Settings
    ) throws -> DownloadedModel {
        let display = DownloadDisplay(wantsBar: !settings.wantsJSON, printsJSON: false)
        defer { display.finish() }
        do {
            let download = try ModelDownload(
                into: desk.folder, environment: desk.environment, now: SystemClock.now,
                refusal: { path in
                    (try? ModelFiles.open(path).requireTextModel()) == nil
                        ? nil : "It is a whole model, so get it without --adapter."
                }
            ) { event in
                display.show(event)
                return true
            }
            return try download.runForAdapter(word)
        } catch {
            throw CommandError("Cannot get the adapter \(word). \(error)")
        }
    }

    // MARK: merging

    /// Throws if the adapter doesn't fit a model that has yet to be downloaded.
    func requireFit(_ outline: ModelOutline) throws {
        do {
            _ = try AdapterMerge(
                adapter, into: outline.shape, layouts: outline.layouts,
                hasEncoder: outline.visionByteCount > 0)
        } catch {
            throw CommandError("Cannot merge the adapter into \(settings.operands[0]). \(error)")
        }
    }

    /// Merges the adapter into the model that the command's argument names: a stored one, or else
    /// files.
    func merge(into word: String) throws {
        let stored = try folder.change { directory -> MergedModel.Base? in
            guard !ModelSource.isPath(word) else { return nil }
            let store = ModelStore(in: directory)
            if let model = try store.model(named: word) { return .stored(model, store) }
            return EmbeddedModel.isMeant(by: word)
                ? .checkpoint(try EmbeddedModel.checkpoint()) : nil
        }
        guard let stored else {
            guard try ModelSource.isPath(word) || folder.read({ ModelFiles.isThere(word) }) else {
                throw CommandError(
                    "Model '\(word)' is not in the store or the current directory. See bored "
                        + "model list\(folder.isOfService ? " --service" : "").")
            }
            return try merge(intoFilesAt: word)
        }
        guard settings.string("mmproj") == nil, !settings.flag("text-only"),
            !settings.flag("compatible")
        else {
            throw UsageError(
                "--mmproj, --text-only and --compatible need the model's files, not a stored model."
            )
        }
        try merge(into: stored, command: nil)
    }

    /// Merges the adapter into a model's files.
    ///
    /// - Parameter download: the files at `path`, if `bored model get` has downloaded them.
    func merge(intoFilesAt path: String, download: DownloadedModel? = nil) throws {
        let vision = try VisionOptions(settings).source(downloaded: download?.projectorPath)
        let opened = try folder.read { try ModelFiles.open(path, vision: vision) }
        let checkpoint = try folder.change {
            ModelStore(in: $0).prepared(
                opened, name: nil, isCompatible: settings.flag("compatible"))
        }
        try merge(into: .checkpoint(checkpoint), command: download == nil ? "import" : "get")
        checkpoint.warnAboutTokenizer()
    }

    private func merge(into base: MergedModel.Base, command: String?) throws {
        let start = SystemClock.now()
        let model = try folder.change { _ in try MergedModel(adapter, into: base) }
        let manifest = try folder.change { directory in
            var display = ImportDisplay(isQuiet: settings.wantsJSON, printsJSON: false)
            defer { display.finish() }
            var spreader: PieceSpreader?
            let signed = try ModelStore(in: directory).importModel(
                model, name: name, keys: try directory.keys(),
                handOff: { plan in
                    spreader = try PieceSpreader.start(for: plan, in: directory, settings)
                    return spreader?.place
                }, progress: { display.show($0) })
            try spreader?.finish(signed)
            return signed.manifest
        }
        for note in notes(on: model) { Console.note("(\(TerminalText.shown(note)))") }
        report(manifest, of: model, since: start)
        try ImportCommand.offer(manifest, in: folder, settings, command: command)
    }

    // MARK: reporting

    /// What the user may not expect of a merged model.
    private func notes(on model: MergedModel) -> [String] {
        func letters(_ name: String) -> String {
            (name.split(separator: "/").last ?? "").lowercased().filter {
                $0.isLetter || $0.isNumber
            }
        }
        let (merge, base) = (model.merge, model.base.name)
        var notes: [String] = []
        if let trained = adapter.baseName, letters(trained) != letters(base) {
            notes.append(
                "The adapter was trained on \(trained). It works as intended only if \(base) is "
                    + "that model.")
        }
        if hasTokenizer {
            notes.append(
                "The tokenizer files beside the adapter are not used. The merged model has the "
                    + "tokenizer and chat template of \(base).")
        }
        if merge.untiesHead {
            notes.append("The adapter unties the output head, so it is stored as its own matrix.")
        }
        if merge.unusedTensorCount > 0 {
            notes.append(
                "The adapter's changes outside the text model, such as to a vision encoder, are "
                    + "left out.")
        }
        if merge.changedFormats.isEmpty {
            notes.append("The adapter's updates are all zero, so the model computes as \(base).")
        }
        return notes
    }

    private func report(_ manifest: ModelManifest, of model: MergedModel, since start: Instant) {
        func byteCount(_ pieces: [PieceEntry]) -> UInt64 { pieces.reduce(0) { $0 + $1.byteCount } }
        let formats = model.merge.changedFormats
        let names = [WeightFormat.q8, .float16].filter { formats.contains($0) }.map(\.name)
        let unchanged = manifest.pieces.indices.filter { !model.merge.changes($0) }
        let baseTotal = byteCount(model.base.pieces)
        let shared = byteCount(unchanged.map { manifest.pieces[$0] })
        guard !settings.wantsJSON else {
            var (line, merged) = (JSONLine(manifest), JSONLine())
            merged.add("base", model.base.name)
            merged.add("baseBytes", Int(baseTotal))
            merged.add("sharedBytes", Int(shared))
            merged.add("tensors", formats.count)
            merged.add("formats", names)
            line.add("conversions", [JSONLine]())
            line.add("acceptsImages", manifest.visionIndex != nil)
            line.add("adapter", merged)
            return Console.line(line.text)
        }
        let stored = names.isEmpty ? "" : ", stored as \(names.joined(separator: " and "))"
        Console.line(
            "\(formats.count) \(formats.count == 1 ? "tensor" : "tensors") merged\(stored)")
        Console.line(
            "\(size(shared)) shared with \(model.base.name), which has \(size(baseTotal))")
        Console.line(ImportCommand.summary(of: manifest, since: start))
    }
}
