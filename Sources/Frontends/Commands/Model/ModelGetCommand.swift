import Downloads
import JSON
import ModelManagement
import Primitives
import Store
import Wire

/// `bored model get`: downloads a model from Hugging Face and imports it.
enum GetCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model get", "download a model from Hugging Face into the store",
        operands: "NAME", operandCount: 1...1,
        options: [
            .init(.name, .value("NAME"), "local model name (default: the name in the file)"),
            .init(.progress, .flag, "with --json, print progress objects before the result"),
            .adapter, .projector, .textOnly, .compatible, .spread, .data, .service, .config, .json,
        ],
        notes: [
            "example: bored pull Qwen/Qwen3-4B-GGUF:Q4_K_M --name qwen",
            "NAME is OWNER/REPOSITORY with an optional :Q4_K_M, :FILE or @REVISION suffix, the URL",
            "of a model page or file, a local file, or a model on another of your computers.",
            "Downloads honor HF_ENDPOINT (default: \(HubSettings.standardEndpoint)), HF_TOKEN,",
            "HF_HOME, HF_HUB_CACHE, HF_HUB_OFFLINE and https_proxy. To resume an interrupted",
            "download, run the command again. An unsupported model is refused before its weights",
            "are downloaded, and one that does not fit the mesh gets a warning. A model that can",
            "see comes with its vision encoder. --mmproj may name a file in the repository.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let name = settings.operands[0]
        guard settings.wantsJSON || !settings.flag(.progress) else {
            throw UsageError("--progress requires --json.")
        }
        if ModelReference.isFile(name) { return try ImportCommand.run(settings) }
        let target = try TargetDirectory(ofStore: settings)
        let isPlain = settings.typedNames.isSubset(of: [.data, .config, .json, .progress])
        if isPlain, let model = try copy(name, settings) {
            Console.line(
                settings.wantsJSON ? JSONLine(model).text : "\(model.name) is on this computer.")
            return 0
        }
        try ImportCommand.requireUsableName(settings)
        try ImportCommand.report(try download(name, into: target, settings), in: target, settings)
        return 0
    }

    static func download(_ source: String, into target: TargetDirectory, _ settings: Settings)
        throws -> ImportedModel
    {
        let model = try settings.importer(into: target, isDownload: true).downloadModel(source)
        if settings.string(.adapter) == nil {
            try target.change { ModelStore(in: $0).noteOrigin(source, of: model.manifest.digest) }
        }
        return model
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
        if let copied = try settings.copyFromFleet(name, wantsOptionalPieces: true) {
            return copied
        }
        return try store.model(named: name).flatMap { $0.hasAllPieces ? $0.manifest : nil }
    }
}

/// `bored pull`: the everyday name of `bored model get`.
enum PullCommand: Command {
    static let specification = GetCommand.specification.renamed(
        "pull", "download a model from Hugging Face")

    static func run(_ settings: Settings) throws -> Int32 { try GetCommand.run(settings) }
}
