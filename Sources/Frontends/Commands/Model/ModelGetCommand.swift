import Downloads
import ModelManagement
import Primitives
import Store

/// `bored model get`: downloads a model from Hugging Face and imports it.
enum GetCommand: ModelManagingCommand {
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

    static func manage(_ settings: Settings) throws -> Int32 {
        let name = settings.operands[0]
        guard settings.wantsJSON || !settings.flag("progress") else {
            throw UsageError("--progress requires --json.")
        }
        if ModelReference.isFile(name) { return try ImportCommand.run(settings) }
        let target = try TargetDirectory(settings, isForChanges: true)
        if !settings.wantsJSON, settings.string("data") == nil, TargetDirectory.isServiceHere,
            !target.isOfService
        {
            Console.note(
                "(This model is for your own commands. For the installed service, run: sudo bored "
                    + "model get \(name) --service)")
        }
        try ImportCommand.requireUsableName(settings)
        let model = try settings.importer(into: target, isDownload: true).downloadModel(name)
        try ImportCommand.report(model, in: target, settings, command: "get")
        return 0
    }
}
