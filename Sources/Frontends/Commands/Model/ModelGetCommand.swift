import Circle
import Downloads
import JSON
import Membership
import ModelManagement
import Platform
import Primitives
import Store
import Wire

/// `bored model get`: downloads a model from Hugging Face and imports it.
enum GetCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model get", "download a model from Hugging Face into the store",
        operands: "[NAME]", operandCount: 0...1,
        options: [
            .init(.name, .value("NAME"), "local model name (default: the name in the file)"),
            .init(.all, .flag, "update every model that came from Hugging Face or Ollama"),
            .init(.dryRun, .flag, "only say whether NAME, or with --all each model, has an update"),
            .init(.progress, .flag, "with --json, print progress objects before the result"),
            .adapter, .projector, .textOnly, .compatible, .spread, .data, .service, .config, .json,
        ],
        notes: [
            "NAME is OWNER/REPOSITORY with an optional @REVISION, then :Q4_K_M or :FILE; the URL",
            "of a model page or file; a local file; or a model on another of your computers or in",
            "Ollama. Run the command again to update the model on all computers, or to repair it.",
            "Downloads honor HF_ENDPOINT (default: \(HubSettings.standardEndpoint)), HF_TOKEN,",
            "HF_HOME, HF_HUB_CACHE, HF_HUB_OFFLINE and https_proxy. To resume an interrupted",
            "download, run the command again. An unsupported model is refused before its weights",
            "are downloaded, and one that does not fit the mesh gets a warning. A model that can",
            "see comes with its vision encoder. --mmproj may name a file in the repository.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        guard settings.wantsJSON || !settings.flag(.progress) else {
            throw UsageError("--progress requires --json.")
        }
        guard settings.flag(.all) == settings.operands.isEmpty else {
            throw UsageError("bored \(settings.command.name) needs either NAME or --all.")
        }
        if settings.flag(.all) || settings.flag(.dryRun) { return try ModelUpdates.run(settings) }
        let name = settings.operands[0]
        return try ModelReference.isFile(name) ? ImportCommand.run(settings) : get(name, settings)
    }

    /// The options that leave a pull as it would be without them.
    static let plainOptions: Set<OptionName> = [.data, .config, .json, .progress, .all, .dryRun]

    /// Downloads, copies, updates or repairs the model that a word means.
    static func get(_ name: String, _ settings: Settings) throws -> Int32 {
        let target = try TargetDirectory(ofStore: settings)
        try ImportCommand.requireUsableName(settings)
        let isPlain = settings.typedNames.isSubset(of: plainOptions)
        let store = try settings.askedStore()
        let stored = name.contains("/") || !isPlain ? nil : try store.model(named: name)
        let damaged = isPlain ? store.damagedManifests().compactMap(\.record) : []
        let record =
            stored.map(store.record(of:))
            ?? ModelName.find(name, among: damaged, by: \.name, digest: { "\($0.model)" }).first
        let source = record?.source ?? ModelRecord.Source()
        if let record, source.name.contains("/"), source.name.contains("@") || !source.isPlain {
            advise("get the latest revision", source.name(at: nil), as: record.name)
        }
        if let own = try target.staging().ollamaModel(of: source) {
            return try pull(own.name, as: record?.name, into: target, settings)
        }
        let damageCount = store.damage().count
        // A model that is too large for this disk stays spread, and only the hub has news of it.
        let isSpread =
            source.isPlain
            && store.missingByteCount(of: stored?.manifest.pieces ?? []) > store.spareByteCount
        if isPlain, !isSpread, let model = try copy(name, settings) {
            if stored?.hasAllPieces == false || store.damage().count > damageCount {
                Console.note("(Copied what was missing from your other computers.)")
            }
            // A model that was here already is updated, as in Ollama.
            if stored != nil, let source = store.model(model.digest)?.record?.source,
                source.isPlain,
                !ModelName.selects(name, digest: "\(model.digest)")
            {
                do {
                    return try pull(source.name, as: model.name, into: target, settings)
                } catch ModelManagementError.downloadFailed(let error, _, isCanceled: false)
                    where error.isOutOfReach && error.isOfListing || stored?.hasAllPieces == false
                {
                    Console.note("(Cannot check for an update. \(error))")
                }
            }
            // Asking makes the node take stock, in case this computer is about to be turned off.
            if stored?.hasAllPieces != true { _ = try? settings.fleetListing() }
            Console.line(
                settings.wantsJSON ? JSONLine(model).text : "\(model.name) is on this computer.")
            return 0
        }
        if isPlain, !source.isPlain, let lost = lostModel(name, settings) {
            return try pull(lost.source, as: lost.name, into: target, settings)
        }
        return try pull(
            source.isPlain ? source.name : name, as: source.isPlain ? record?.name : nil,
            into: target, settings)
    }

    /// The model of this name that went with a former member, if the fleet knows its repository.
    private static func lostModel(_ name: String, _ settings: Settings) -> (
        name: String, source: String
    )? {
        guard !name.contains("/"), (try? settings.followingLocalNode())?.mesh.isHome == true,
            let listing = try? settings.fleetListing()
        else { return nil }
        return listing.lostModels.first { $0.name == name }
    }

    static func advise(_ purpose: String, _ source: String, as name: String) {
        let words = [source, "--name", name].map(shellQuoted).joined(separator: " ")
        Console.note("(To \(purpose), run: bored pull \(words))")
    }

    private static func pull(
        _ source: String, as name: String?, into target: TargetDirectory, _ settings: Settings
    ) throws -> Int32 {
        try ImportCommand.report(
            try download(source, as: name, into: target, settings), in: target, settings)
        return 0
    }

    static func ollamaModel(_ name: String, _ target: TargetDirectory) throws -> OllamaModel? {
        try target.staging().ollamaModel(named: name)
    }

    static func download(
        _ source: String, as name: String? = nil, into target: TargetDirectory,
        mayUpdate: Bool = true, _ settings: Settings
    ) throws -> ImportedModel {
        let importer = try settings.importer(
            into: target, as: name, isDownload: true, mayUpdate: mayUpdate)
        let ollama = try ollamaModel(source, target)
        guard ollama != nil || source.contains("/") else { throw unknown(source) }
        let model = try ollama.map(importer.importModel) ?? importer.downloadModel(source)
        if settings.string(.adapter) == nil {
            try target.change { directory in
                let (store, digest) = (ModelStore(in: directory), model.manifest.digest)
                let own = source.contains("@") ? store.model(digest)?.record : nil
                store.noteOrigin(own?.previous == nil ? source : own?.origin ?? source, of: digest)
            }
        }
        return model
    }

    /// The error for a word that is neither a model nor a repository, with repositories to try.
    static func unknown(_ word: String) -> CommandError {
        let found = (try? HubMatch.find(word, environment: environmentValue)) ?? []
        let advice =
            found.isEmpty
            ? "Give a Hugging Face repository as owner/repository, or search in bored page."
            : "The most downloaded repositories of that name are:"
                + found.prefix(3).map { "\n  bored pull \($0.repository)" }.joined()
        return CommandError("Model '\(word)' was not found in bored list, or in Ollama. \(advice)")
    }

    /// Gets a model that the user already has: in their home directory from before they shared the
    /// service's store, or on another computer.
    private static func copy(_ name: String, _ settings: Settings) throws -> ModelManifest? {
        guard !name.contains("/") else { return nil }
        let store = try settings.askedStore()
        if store.path == Installation.store.path, let own = store.lender,
            let model = try own.model(named: name), model.hasAllPieces
        {
            var progress = CopyProgress(of: name)
            defer { progress.finish() }
            try own.copy(model.manifest, to: store) { progress.show($0, of: $1) }
            try own.delete(model.manifest.digest)
            return model.manifest
        }
        if let model = try store.model(named: name)?.manifest {
            ImportPrinter.show(.verifying(model))
            let count = store.verify(model.pieces).count
            if count > 0 { ImportPrinter.show(.damaged(pieceCount: count, disk: store.diskName)) }
        }
        if let copied = try settings.copyFromFleet(name, isPull: true) { return copied }
        return try store.model(named: name).flatMap { $0.hasAllPieces ? $0.manifest : nil }
    }
}

/// `bored pull`: the everyday name of `bored model get`.
enum PullCommand: Command {
    static let specification = GetCommand.specification.renamed(
        "pull", "download a model from Hugging Face")

    static func run(_ settings: Settings) throws -> Int32 { try GetCommand.run(settings) }
}
