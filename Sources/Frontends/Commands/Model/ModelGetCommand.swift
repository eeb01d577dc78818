import Downloads
import Glibc
import Presence
import Primitives
import Runtime
import Synchronization
import Wire

/// `bored model get`: fetches a model from a hub and imports it.
enum GetCommand: Command {
    static let specification = CommandSpecification(
        "model get", "fetches a model by the name on its page, and puts it into the store",
        operands: "NAME", operandCount: 1...1,
        options: [
            .init("name", .value("NAME"), "the model's name here; by default the one in its file"),
            .data, .service, .config, .json,
        ],
        notes: [
            "example: sudo bored model get Qwen/Qwen3-4B-GGUF:Q4_K_M --service",
            "NAME is owner/repository, with :Q4_K_M, :FILE or @REVISION behind it, the address of",
            "a page or a file, or a file of yours. Without --service the model is for your own",
            "commands; with it the installed service serves it from then on, which takes sudo.",
            "The environment says where to ask, and as whom: HF_ENDPOINT, by default",
            "\(HubSettings.standardEndpoint), HF_TOKEN, HF_HOME, HF_HUB_CACHE, HF_HUB_OFFLINE,",
            "https_proxy. A download that was stopped goes on when the command is given again.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let name = settings.operands[0]
        if isFile(name) { return try ImportCommand.run(settings) }
        let folder = try TargetDirectory(settings, isForChanges: true)
        if !settings.wantsJSON, settings.string("data") == nil, TargetDirectory.isServiceHere,
            !folder.isOfService
        {
            Console.note(
                "(For your own commands. The installed service gets it by "
                    + "sudo bored model get \(name) --service)")
        }
        try folder.change { try checkName(settings, for: ModelStore(in: $0)) }
        let desk = try folder.desk()
        let model = try desk.user.act { try download(name, to: desk, settings) }
        Interruption.ignore()
        let code: Int32
        do {
            code = try ImportCommand.bring(model.path, into: folder, settings)
        } catch {
            if refusal(of: model.path) != nil {
                model.remove()
                throw error
            }
            throw CommandError(
                "\(error)\nThe files that were fetched stay in \(desk.folder): the same command "
                    + "takes them from there, and whoever doesn't want them removes the folder.")
        }
        if code == 0 { model.remove() }
        return code
    }

    /// Whether a word can only mean a file or a folder of this machine.
    private static func isFile(_ word: String) -> Bool {
        ["/", "./", "../", "~/"].contains { word.hasPrefix($0) } || word == "." || word == ".."
            || word.split(separator: "/").count < 2 && ModelFiles.isThere(word)
    }

    private static func download(
        _ name: String, to desk: TargetDirectory.Desk, _ settings: Settings
    ) throws -> DownloadedModel {
        let display = DownloadDisplay(wantsBar: !settings.wantsJSON)
        defer { display.finish() }
        do throws(DownloadError) {
            let download = try ModelDownload(
                into: desk.folder, environment: desk.environment, now: SystemClock.now,
                refusal: refusal
            ) { event in
                // Before there is progress, a signal has nothing to save.
                if case .progress = event { Interruption.watch() }
                display.show(event)
                return !Interruption.hasCome
            }
            return try download.run(name)
        } catch {
            let isPoorer = environmentValue("SUDO_UID") != nil && error.isOutOfReach
            let hint =
                isPoorer
                ? "\nsudo drops HF_ENDPOINT and https_proxy unless it is told to keep them: "
                    + "sudo --preserve-env=HF_ENDPOINT,https_proxy bored ..." : ""
            throw CommandError("\(error)\(hint)", exitCode: Interruption.hasCome ? 130 : 1)
        }
    }

    /// Refuses a name that the import would refuse, before anything is fetched.
    private static func checkName(_ settings: Settings, for store: ModelStore) throws {
        guard let name = settings.string("name") else { return }
        guard ModelStore.isUsableName(name) else {
            throw UsageError(
                "--name takes 1 to \(Limits.modelNameByteCount) bytes without '/', and no name "
                    + "that looks like an option or a file.")
        }
        guard !store.models(matching: name).contains(where: { $0.manifest.name == name }) else {
            throw CommandError(
                "The store has a model '\(name)' already: take it out with bored model remove, or "
                    + "give this one another --name.")
        }
    }

    /// Why a file or a folder is no model that this program runs; nil where it is one.
    private static func refusal(of path: String) -> String? {
        do {
            _ = try ModelOutline(try ModelFiles.open(path))
            return nil
        } catch { return "\(error)" }
    }
}

/// Ctrl-C, or SIGTERM, while a download runs: it notes what it has and ends.
private enum Interruption {
    private static let count = Atomic<Int>(0)
    private static let isWatching = Atomic<Bool>(false)

    static var hasCome: Bool { count.load(ordering: .relaxed) > 0 }

    static func watch() {
        guard !isWatching.exchange(true, ordering: .relaxed) else { return }
        // Made before a signal can come: a handler must not make it.
        _ = hasCome
        // Whoever started this process may have blocked them, and a mask is inherited.
        var wanted = sigset_t()
        unsafe sigemptyset(&wanted)
        for number in [SIGINT, SIGTERM] { _ = unsafe sigaddset(&wanted, number) }
        _ = unsafe pthread_sigmask(SIG_UNBLOCK, &wanted, nil)
        for number in [SIGINT, SIGTERM] {
            // The handler only counts; whoever presses twice doesn't want to wait.
            _ = signal(number) { _ in
                if Interruption.count.add(1, ordering: .relaxed).newValue > 1 { _exit(130) }
            }
        }
    }

    /// The signals end this process again.
    static func ignore() { for number in [SIGINT, SIGTERM] { _ = signal(number, SIG_DFL) } }
}

/// Shows a download: a bar on a terminal, and elsewhere a line now and then.
private final class DownloadDisplay {
    private let hasBar: Bool
    private var bar = ProgressBar()
    private var lineTime: Instant?

    init(wantsBar: Bool) { hasBar = wantsBar && ProgressBar.isPossible }

    func show(_ event: DownloadEvent) {
        switch event {
        case .note(let sentence):
            finish()
            Console.note(sentence)
        case .progress(let progress):
            let share = Double(progress.byteCount) / Double(max(1, progress.totalByteCount))
            guard !hasBar else {
                bar.show(share, Self.words(progress))
                return
            }
            let now = SystemClock.now()
            // Whatever takes less than a moment needs no line.
            guard now.since(lineTime ?? now) >= .seconds(10) else {
                lineTime = lineTime ?? now
                return
            }
            lineTime = now
            Console.note("\(Int(100 * share)) %, " + Self.words(progress))
        }
    }

    /// Takes the bar away.
    func finish() { bar.clear() }

    /// `1.7 of 4.1 GiB, 84.1 MiB/s, 29 s left`
    private static func words(_ progress: DownloadProgress) -> String {
        var text = sizeText(progress.byteCount) + " of " + sizeText(progress.totalByteCount)
        if progress.step == .checking { return text + " checked" }
        if let speed = progress.bytesPerSecond { text += ", \(sizeText(Int(speed)))/s" }
        if let seconds = progress.secondsLeft {
            text += ", \(durationText(seconds: Int(min(seconds, 1e9)))) left"
        }
        return text
    }
}
