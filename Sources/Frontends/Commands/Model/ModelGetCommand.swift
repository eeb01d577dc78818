import Checkpoints
import Downloads
import Glibc
import Platform
import Presence
import Primitives
import Store
import Synchronization
import Wire

/// `bored model get`: downloads a model from Hugging Face and imports it.
enum GetCommand: Command {
    static let specification = CommandSpecification(
        "model get", "download a model from Hugging Face into the store",
        operands: "NAME", operandCount: 1...1,
        options: [
            .init("name", .value("NAME"), "local model name (default: the name in the file)"),
            .init("progress", .flag, "with --json, print progress objects before the result"),
            .adapter, .projector, .textOnly, .compatible, .spread, .data, .service, .config, .json,
        ],
        notes: [
            "example: sudo bored model get Qwen/Qwen3-4B-GGUF:Q4_K_M --service",
            "NAME is OWNER/REPOSITORY with an optional :Q4_K_M, :FILE or @REVISION suffix, the URL",
            "of a model page or file, or a local file. By default the model is for your own",
            "commands. With --service, which requires sudo, the installed service starts serving",
            "it. Downloads honor HF_ENDPOINT (default: \(HubSettings.standardEndpoint)), HF_TOKEN,",
            "HF_HOME, HF_HUB_CACHE, HF_HUB_OFFLINE and https_proxy. To resume an interrupted",
            "download, run the command again. An unsupported model is refused before its weights",
            "are downloaded, and one that does not fit the mesh gets a warning. A model that can",
            "see comes with its vision encoder. --mmproj may name a file in the repository.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let name = settings.operands[0]
        guard settings.wantsJSON || !settings.flag("progress") else {
            throw UsageError("--progress requires --json.")
        }
        if isFile(name) { return try ImportCommand.run(settings) }
        let folder = try TargetDirectory(settings, isForChanges: true)
        if !settings.wantsJSON, settings.string("data") == nil, TargetDirectory.isServiceHere,
            !folder.isOfService
        {
            Console.note(
                "(This model is for your own commands. For the installed service, run: sudo bored "
                    + "model get \(name) --service)")
        }
        let namesake = try folder.change { try self.namesake(settings, in: ModelStore(in: $0)) }
        let desk = try folder.desk()
        let start = SystemClock.now()
        let adapter = try AdapterImport(settings, into: folder)
        let outcome = try download(
            name, to: desk, for: folder, beside: namesake, adapter: adapter, settings)
        Interruption.ignore()
        switch outcome {
        case .imported(let checkpoint, let manifest):
            try ImportCommand.report(
                manifest, from: checkpoint, since: start, in: folder, settings, command: "get")
            return 0
        case .files(let model):
            return try bring(model, adapter: adapter, from: desk, into: folder, settings)
        }
    }

    /// The result of downloading a model: a finished streaming import, or whole files to import.
    private enum Outcome {
        case imported(Checkpoint, ModelManifest)
        case files(DownloadedModel)
    }

    /// Imports a model that was downloaded as whole files, and deletes them.
    private static func bring(
        _ model: DownloadedModel, adapter: AdapterImport?, from desk: TargetDirectory.Desk,
        into folder: TargetDirectory, _ settings: Settings
    ) throws -> Int32 {
        var code: Int32 = 0
        do {
            if let adapter {
                try adapter.merge(intoFilesAt: model.path, download: model)
            } else {
                code = try ImportCommand.bring(model.path, into: folder, settings, download: model)
            }
        } catch {
            if refusal(of: model.path) != nil {
                model.remove()
                throw error
            }
            throw CommandError(
                "\(error)\nThe downloaded files remain in \(desk.folder). Run the same command to "
                    + "reuse them, or delete that directory.")
        }
        if code == 0 { model.remove() }
        return code
    }

    /// Whether the argument of `bored model get` can only be a local path, not a model to download.
    static func isFile(_ word: String) -> Bool {
        ["/", "./", "../", "~/"].contains { word.hasPrefix($0) } || word == "." || word == ".."
            || word.split(separator: "/").count < 2 && ModelFiles.isThere(word)
    }

    /// Downloads a model, and imports it along the way if it can be streamed and needs no merge.
    ///
    /// - Parameter namesake: the stored model that already has the name from `--name`.
    private static func download(
        _ name: String, to desk: TargetDirectory.Desk, for folder: TargetDirectory,
        beside namesake: ModelManifest?, adapter: AdapterImport?, _ settings: Settings
    ) throws -> Outcome {
        let vision = try VisionOptions(settings)
        let display = DownloadDisplay(
            wantsBar: !settings.wantsJSON, printsJSON: settings.flag("progress"))
        defer { display.finish() }
        do {
            let download = try desk.user.act {
                try ModelDownload(
                    into: desk.folder, environment: desk.environment, now: SystemClock.now,
                    refusal: refusal
                ) { event in
                    // Until there is progress to save, signals keep their default action.
                    if case .progress = event { Interruption.watch() }
                    display.show(event)
                    return !Interruption.hasCome
                }
            }
            let model = try desk.user.act {
                download.projectorChoice = vision.projectorChoice
                if let namesake { try requireVariant(of: namesake, name, download, vision) }
                return try DownloadCheck.inspect(name, with: download, settings)
            }
            if let model {
                try adapter?.requireFit(model.outline)
                try DownloadCheck.warnUnlessFitting(model, folder)
            }
            let streaming = StreamingImport(
                download: download, desk: desk, folder: folder, settings: settings)
            if adapter == nil, let (checkpoint, manifest) = try streaming.run() {
                return .imported(checkpoint, manifest)
            }
            return .files(try desk.user.act { try download.run(name) })
        } catch let error as DownloadError {
            let isPoorer = environmentValue("SUDO_UID") != nil && error.isOutOfReach
            let hint =
                isPoorer
                ? "\nsudo drops HF_ENDPOINT and https_proxy by default. To keep them, run: sudo "
                    + "--preserve-env=HF_ENDPOINT,https_proxy bored ..." : ""
            let mesh =
                name.contains("/")
                ? "" : "\nFor a model that another computer has, run: bored model load \(name)"
            throw CommandError("\(error)\(hint)\(mesh)", exitCode: Interruption.hasCome ? 130 : 1)
        }
    }

    /// Returns the stored model that already has the name from `--name`. Throws if that name is
    /// invalid.
    private static func namesake(_ settings: Settings, in store: ModelStore) throws
        -> ModelManifest?
    {
        guard let name = settings.string("name") else { return nil }
        guard ModelStore.isUsableName(name) else {
            throw UsageError(
                "--name takes 1 to \(Limits.modelNameByteCount) bytes without '/', and must not "
                    + "look like an option or a file name.")
        }
        return store.models(matching: name).map(\.manifest).first { $0.name == name }
    }

    /// Refuses a download under the name of a stored model, unless it may add, replace or drop that
    /// model's vision encoder.
    private static func requireVariant(
        of stored: ModelManifest, _ name: String, _ download: ModelDownload, _ vision: VisionOptions
    ) throws {
        let isVariant =
            switch vision.source {
            case .none: stored.visionIndex != nil
            case .projector: true
            case .automatic:
                stored.visionIndex == nil
                    && (try? download.find(name))?.first?.mayHaveEncoder == true
            }
        guard isVariant else {
            throw CommandError(
                "Model '\(stored.name)' is already in the store. Remove it with bored model "
                    + "remove, or choose another --name.")
        }
    }

    /// The reason that this program cannot run the model at `path`, or nil if it can.
    private static func refusal(of path: String) -> String? {
        do {
            _ = try ModelOutline(try ModelFiles.open(path))
            return nil
        } catch { return "\(error)" }
    }
}

/// Catches Ctrl-C and SIGTERM during a download so that it can save its progress and stop.
enum Interruption {
    private static let count = Atomic<Int>(0)
    private static let isWatching = Atomic<Bool>(false)

    static var hasCome: Bool { count.load(ordering: .relaxed) > 0 }

    static func watch() {
        guard !isWatching.exchange(true, ordering: .relaxed) else { return }
        // Initialize the lazy static now, because doing so in a signal handler is unsafe.
        _ = hasCome
        // The parent process may have blocked these signals, and the mask is inherited.
        var wanted = sigset_t()
        unsafe sigemptyset(&wanted)
        for number in [SIGINT, SIGTERM] { _ = unsafe sigaddset(&wanted, number) }
        _ = unsafe pthread_sigmask(SIG_UNBLOCK, &wanted, nil)
        for number in [SIGINT, SIGTERM] {
            // The handler only counts signals. A second signal exits immediately.
            _ = signal(number) { _ in
                if Interruption.count.add(1, ordering: .relaxed).newValue > 1 { _exit(130) }
            }
        }
    }

    /// Restores the default action of SIGINT and SIGTERM after a download, so that they terminate
    /// the process again.
    static func ignore() { for number in [SIGINT, SIGTERM] { _ = signal(number, SIG_DFL) } }
}

/// Shows download progress: a bar on a terminal, and periodic lines elsewhere.
final class DownloadDisplay {
    private let hasBar: Bool
    private var bar = ProgressBar()
    private var lineTime: Instant?
    private var jsonLines: ProgressLines?

    init(wantsBar: Bool, printsJSON: Bool) {
        hasBar = wantsBar && ProgressBar.isPossible
        jsonLines = printsJSON ? ProgressLines() : nil
    }

    func show(_ event: DownloadEvent) {
        switch event {
        case .note(let sentence):
            finish()
            Console.note(sentence)
        case .progress(let progress):
            jsonLines?.show(progress.byteCount, of: progress.totalByteCount)
            let share = Double(progress.byteCount) / Double(max(1, progress.totalByteCount))
            guard !hasBar else {
                bar.show(share, Self.words(progress))
                return
            }
            let now = SystemClock.now()
            // Short downloads print no progress lines.
            guard now.since(lineTime ?? now) >= .seconds(10) else {
                lineTime = lineTime ?? now
                return
            }
            lineTime = now
            Console.note("\(Int(100 * share))%, " + Self.words(progress))
        }
    }

    /// Erases the download's progress bar from the terminal.
    func finish() { bar.clear() }

    /// Formats a download's progress, as in `1.7 GiB of 4.1 GiB, 84.1 MiB/s, 29 s left`.
    private static func words(_ progress: DownloadProgress) -> String {
        var text = sizeText(progress.byteCount) + " of " + sizeText(progress.totalByteCount)
        if progress.step == .checking { return text + " verified" }
        if let speed = progress.bytesPerSecond { text += ", \(sizeText(Int(speed)))/s" }
        if let seconds = progress.secondsLeft {
            text += ", \(durationText(seconds: Int(min(seconds, 1e9)))) left"
        }
        return text
    }
}
