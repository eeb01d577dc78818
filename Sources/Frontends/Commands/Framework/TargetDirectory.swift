import Glibc
import Membership
import ModelManagement
import Platform
import Primitives
import Runtime
import Store
import Wire

extension OptionSpecification {
    static let service = OptionSpecification(
        .service, .flag, "use only the installed service's data (changes need sudo)")
}

/// The data directory whose models and key a command reads or changes: the one from `--data`, or
/// the installed service's with `--service`.
///
/// In another user's directory, root acts as that user so that no file ends up owned by root.
struct TargetDirectory {
    let path: String
    let isOfService: Bool
    /// The user who owns the data directory, to act as when this process runs as root; nil if the
    /// process is not root or root is the owner.
    private let owner: UserAccount?
    private let caller = UserAccount.caller(environment: environmentValue)

    /// Whether the command named no directory, so that it works on the store that the computer's
    /// owners share with the installed service.
    private let isDefault: Bool

    /// Selects the directory whose store a command changes. Without options, root changes the
    /// installed service's.
    init(ofStore settings: Settings) throws {
        let isShared = settings.mesh.data == nil && Installation.isPresent
        let store = Installation.store
        // The model must not go to the user's own store only because a disk is missing.
        if isShared, store.writeFailure?.code != EACCES, let problem = store.writeProblem {
            throw CommandError(problem)
        }
        try self.init(
            settings, isForChanges: true, isOfService: isShared && UserAccount.current.id == 0)
    }

    /// Selects the data directory that a model command works on, from `--service` or `--data`.
    ///
    /// - Parameters:
    ///   - isForChanges: Whether the command changes the directory. Only root may change the
    ///     service's.
    ///   - isForced: Whether to select the service's directory even without `--service`.
    init(_ settings: Settings, isForChanges: Bool = false, isOfService isForced: Bool = false)
        throws
    {
        isOfService = isForced || settings.flag(.service)
        path =
            isOfService
            ? Installation.path
            : settings.mesh.data ?? DataDirectory.defaultPath(environment: environmentValue)
        isDefault = !isOfService && settings.mesh.data == nil
        let found = isOfService ? try Installation.owner() : UserAccount.owner(of: path)
        let isRoot = UserAccount.current.id == 0
        owner = isRoot && found?.id != 0 ? found : nil
        if isOfService, isForChanges, !isRoot { throw Self.needsRoot }
    }

    /// Runs `body` on the data directory. Root switches to the directory's owner, so that new files
    /// belong to that user.
    func change<Value>(_ body: (DataDirectory) throws -> Value) throws -> Value {
        try (owner ?? .current).act {
            try body(
                try DataDirectory(named: isDefault ? nil : path, environment: environmentValue))
        }
    }

    /// Runs `body`, which reads the invoking user's files, as that user if possible.
    /// Network-mounted home directories can deny access to everyone else, including root.
    func read<Value>(_ body: () throws -> Value) throws -> Value {
        guard owner != nil, let value = try? caller.act(body) else { return try body() }
        return value
    }

    /// Lists the models stored in the data directory. Read-only access to the directory is enough.
    func models() throws -> [StoredModel] {
        // The C strings outlive the calls.
        let isReadable = unsafe access(path, R_OK | X_OK) == 0
        let isWritable = unsafe access(path, W_OK) == 0
        if isOfService, !isReadable { throw Self.needsRoot }
        if isReadable, !isWritable { return ModelStore(path: path + "/models").models() }
        return try change { directory in
            let store = ModelStore(visibleIn: directory)
            try EmbeddedModel.add(to: store, keys: try directory.keys())
            return store.models()
        }
    }

    // MARK: Downloading

    /// The staging directory, user and environment for a download.
    ///
    /// When the target directory belongs to another user, the download runs as the user who invoked
    /// `sudo`. It uses that user's token and cache, and no server response is parsed as root.
    func staging() throws -> DownloadStaging {
        guard owner != nil else {
            return DownloadStaging(
                directory: try DataDirectory(path).path + "/downloads", user: .current,
                environment: environmentValue)
        }
        let home = caller.home
        let own = try caller.act { try DataDirectory(home.isEmpty ? "" : home + "/.bored").path }
        return DownloadStaging(directory: own + "/downloads", user: caller) { name in
            name == "HOME" ? home : environmentValue(name)
        }
    }

    static var needsRoot: CommandError {
        CommandError(
            "The installed service's files belong to the service user. Run the command with "
                + "sudo:\n  \(commandForRoot(Array(CommandLine.arguments.dropFirst())))")
    }

    /// A `bored` command line prefixed with `sudo`, for the user to run. It preserves the
    /// Hugging Face and proxy variables that sudo would drop.
    static func commandForRoot(_ arguments: [String]) -> String {
        let names = ["HF_ENDPOINT", "HF_TOKEN", "HF_HOME", "HF_HUB_CACHE", "https_proxy"]
            .filter { environmentValue($0)?.isEmpty == false }
        let kept = names.isEmpty ? "" : "--preserve-env=\(names.joined(separator: ",")) "
        let words = arguments.map(shellQuoted)
        return "sudo \(kept)bored \(words.joined(separator: " "))"
    }
}

// MARK: Served models

extension TargetDirectory {
    /// Makes the installed service's node serve a model, now and after restarts, and tells the
    /// user. It takes the place of `variants`, earlier imports that had the model's name.
    func serve(_ model: ModelManifest, replacing variants: [Digest]) throws {
        // The gateway runs embedding models and rerankers itself.
        guard model.generatesText else { return }
        var served = ServedModels()
        try served.add(model.digest)
        for variant in variants where served.digests.contains(variant) {
            try served.remove(variant)
        }
        guard !Self.isChosenByHand else {
            Console.note(
                "BORED_MODELS in \(Self.settingsPath) lists the service's models. "
                    + "To use those added with --service, run: sudo bored service unset model")
            return
        }
        Console.note(
            Self.restartNode()
                ? "The service now serves this model. Try: bored chat '\(model.name)'"
                : "The service will serve this model after a restart: sudo systemctl restart "
                    + "bored-node")
    }

    /// Makes the installed service's node stop serving a model that is about to be removed.
    func stopServing(_ digest: Digest) throws {
        var served = ServedModels()
        guard isOfService, served.digests.contains(digest) else { return }
        try served.remove(digest)
        _ = Self.restartNode()
    }

    private static let settingsPath = ServiceSwarm.nodeSettingsPath

    /// Whether the administrator has set `BORED_MODELS` in the installed service's `node.env`,
    /// which overrides the models added with `--service`.
    private static var isChosenByHand: Bool {
        guard let bytes = try? FileBytes.read(settingsPath) else { return false }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").contains { line in
            line.hasPrefix("BORED_MODELS=") && line.contains { $0.isLowercase || $0.isNumber }
        }
    }

    /// Restarts the `bored-node` systemd service if it is running. Returns false if it is not, or
    /// on failure.
    private static func restartNode() -> Bool {
        ["try-restart", "is-active"].allSatisfy { Systemd.control([$0, "bored-node.service"]) }
    }
}
