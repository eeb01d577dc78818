import Glibc
import Primitives
import Runtime
import Transformers
import Wire

extension OptionSpecification {
    static let service = OptionSpecification(
        "service", .flag, "the models of the installed service, instead of your own")
}

/// The data folder whose models and key a command reads or changes: that of `--data`, or with
/// `--service` that of the installed service.
///
/// Root works in another user's folder as that user, so that nothing there comes to belong to root.
struct TargetDirectory {
    let path: String
    let isOfService: Bool
    /// Whose folder it is, where this process is root and the folder is not.
    private let owner: UserAccount?
    private let caller = UserAccount.caller(environment: environmentValue)

    /// Whether there is an installed service with a folder of its own.
    static var isServiceHere: Bool { UserAccount.owner(of: ControlClient.service.path) != nil }

    /// - Parameter isForChanges: whether the command brings in a model or takes one out. What the
    ///   service serves is for root to say.
    init(_ settings: Settings, isForChanges: Bool = false) throws {
        isOfService = settings.flag("service")
        path =
            isOfService
            ? ControlClient.service.path
            : settings.string("data") ?? DataDirectory.defaultPath(environment: environmentValue)
        let found = UserAccount.owner(of: path)
        guard !isOfService || found != nil else {
            throw CommandError(
                "No service is installed here, or it has never started: leave --service out, or "
                    + "see systemctl status bored-node.")
        }
        let isRoot = UserAccount.current.id == 0
        owner = isRoot && found?.id != 0 ? found : nil
        if isOfService, isForChanges, !isRoot { throw Self.needsRoot }
    }

    /// Runs `body` with the folder as its owner.
    func change<Value>(_ body: (DataDirectory) throws -> Value) throws -> Value {
        guard let owner else { return try body(try DataDirectory(path)) }
        return try owner.act { try body(try DataDirectory(path)) }
    }

    /// Runs `body`, which reads files of a person: as that person where it can be done, since homes
    /// on other machines let in nobody else, not even root.
    func read<Value>(_ body: () throws -> Value) throws -> Value {
        guard owner != nil, let value = try? caller.act(body) else { return try body() }
        return value
    }

    /// The models, also for somebody who may only look.
    func models() throws -> [StoredModel] {
        // C strings for the length of the calls.
        let isReadable = unsafe access(path, R_OK | X_OK) == 0
        let isWritable = unsafe access(path, W_OK) == 0
        if isOfService, !isReadable { throw Self.needsRoot }
        if isReadable, !isWritable { return ModelStore(path: path + "/models").models() }
        return try change { directory in
            let store = ModelStore(in: directory)
            try EmbeddedModel.add(to: store, keys: try directory.keys())
            return store.models()
        }
    }

    // MARK: fetching

    /// Where files are fetched to until they are imported, by whom, and with which variables.
    ///
    /// For the folder of another user that is whoever wrote `sudo`: with the token and the copies
    /// of that person, and no server's answer is read with the rights of root.
    struct Desk {
        var folder: String
        var user: UserAccount
        var environment: (String) -> String?
    }

    func desk() throws -> Desk {
        guard owner != nil else {
            return Desk(
                folder: try DataDirectory(path).path + "/downloads", user: .current,
                environment: environmentValue)
        }
        let home = caller.home
        let folder = try caller.act { try DataDirectory(home.isEmpty ? "" : home + "/.bored").path }
        return Desk(folder: folder + "/downloads", user: caller) { name in
            name == "HOME" ? home : environmentValue(name)
        }
    }

    private static var needsRoot: CommandError {
        CommandError(
            "The models of the installed service belong to its own user. Give the command by sudo:"
                + "\n  \(commandForRoot)")
    }

    /// This command as root gives it, with the variables that sudo would leave out.
    private static var commandForRoot: String {
        let names = ["HF_ENDPOINT", "HF_TOKEN", "HF_HOME", "HF_HUB_CACHE", "https_proxy"]
            .filter { environmentValue($0)?.isEmpty == false }
        let kept = names.isEmpty ? "" : "--preserve-env=\(names.joined(separator: ",")) "
        let words = CommandLine.arguments.dropFirst().map { word in
            let isPlain = word.allSatisfy { character in
                character.isLetter || character.isNumber || "-_./:=@,+".contains(character)
            }
            return isPlain && !word.isEmpty ? word : "'\(word.replacing("'", with: "'\\''"))'"
        }
        return "sudo \(kept)bored \(words.joined(separator: " "))"
    }
}

// MARK: what the service serves

extension TargetDirectory {
    /// Has the service's node serve a model, now and after each start, and says so.
    func serve(_ model: ModelManifest) throws {
        // The gateway makes vectors itself.
        guard (try? ModelShape(decoding: model.shape))?.isEncoder != true else { return }
        var served = ServedModels()
        try served.add(model.digest)
        guard !Self.isChosenByHand else {
            Console.note(
                "BORED_MODELS in \(Self.settingsPath) says what the service serves: add "
                    + "'\(model.name)' there, then: sudo systemctl restart bored-node")
            return
        }
        Console.note(
            Self.restartNode()
                ? "The service serves it now: bored chat '\(model.name)'"
                : "The service serves it from its next start: sudo systemctl restart bored-node")
    }

    /// Ends that, before a model goes.
    func stopServing(_ digest: Digest) throws {
        var served = ServedModels()
        guard isOfService, served.digests.contains(digest) else { return }
        try served.remove(digest)
        _ = Self.restartNode()
    }

    private static let settingsPath = ServedModels.folder + "/node.env"

    /// Whether the administrator has named the service's models.
    private static var isChosenByHand: Bool {
        guard let bytes = try? FileBytes.read(settingsPath) else { return false }
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").contains { line in
            line.hasPrefix("BORED_MODELS=") && line.contains { $0.isLowercase || $0.isNumber }
        }
    }

    /// Starts the service's node anew if it runs; false where it doesn't, or nobody can do that.
    private static func restartNode() -> Bool {
        // C string for the length of the call.
        guard unsafe access("/run/systemd/system", F_OK) == 0 else { return false }
        return ["try-restart", "is-active"].allSatisfy { word in
            let process = try? ChildProcess(
                path: "/usr/bin/env", arguments: ["systemctl", word, "bored-node.service"],
                log: "/dev/null")
            return process?.wait() == 0
        }
    }
}
