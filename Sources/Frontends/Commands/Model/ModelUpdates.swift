import JSON
import ModelManagement
import Platform
import Primitives
import Store
import Wire

/// `bored pull --all` and `--dry-run`: asks each model's source for news, and pulls what has some.
enum ModelUpdates {
    static func run(_ settings: Settings) throws -> Int32 {
        guard settings.typedNames.isSubset(of: GetCommand.plainOptions) else {
            throw UsageError(
                "--all and --dry-run take no options that change how a model is stored.")
        }
        let store = try settings.askedStore()
        let importer = try settings.importer(
            into: try TargetDirectory(ofStore: settings), isDownload: true)
        var models = store.currentModels().filter {
            $0.isComplete.contains(true) && $0.manifest.name != EmbeddedModel.name
        }
        if let word = settings.operands.first {
            guard let model = try store.model(named: word) else {
                throw CommandError(
                    "Model '\(word)' is not in the store. To see what a pull would download, run: "
                        + "bored model plan \(shellQuoted(word))")
            }
            models = [model]
        }
        if models.isEmpty { Console.note("(This computer stores no models.)") }
        var failed: [String] = []
        for model in models.sorted(by: { $0.manifest.name < $1.manifest.name }) {
            do {
                let hasUpdate = try importer.hasUpdate(for: model)
                // A pull also repairs, but would copy all of a model that is only partly here.
                if let hasUpdate, hasUpdate || model.isKept, !settings.flag(.dryRun) {
                    _ = try GetCommand.get(model.manifest.name, settings)
                } else {
                    show(model.manifest, hasUpdate: hasUpdate, settings)
                }
            } catch {
                guard !Interruption.hasCome else { throw error }
                let reason = (error as? ModelManagementError).map { CommandError($0) } ?? error
                Console.note("\(model.manifest.name): \(reason)")
                failed.append(model.manifest.name)
            }
        }
        guard !failed.isEmpty else { return 0 }
        let verb = settings.flag(.dryRun) ? "check" : "update"
        throw CommandError("Could not \(verb) \(failed.joined(separator: ", ")).")
    }

    private static func show(_ model: ModelManifest, hasUpdate: Bool?, _ settings: Settings) {
        var line = JSONLine(model)
        if let hasUpdate { line.add("upToDate", !hasUpdate) }
        let state =
            hasUpdate.map { $0 ? "an update is available" : "up to date" }
            ?? "not checked, because it came from local files or needs options"
        Console.line(settings.wantsJSON ? line.text : "\(model.name) \(model.digest): \(state)")
    }
}
