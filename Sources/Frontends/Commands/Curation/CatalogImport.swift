import Downloads
import Identity
import ModelManagement
import Platform
import Policies
import Primitives
import Store
import Wire

/// Turns the repositories of `bored curate` into the models of a catalog.
enum CatalogImport {
    static func models(
        _ settings: Settings, after old: CuratedCatalog, in directory: DataDirectory
    )
        throws -> [CuratedCatalog.Model]
    {
        // Volunteers have no token, so a gated repository must fail here too.
        let download = try ModelDownload(
            into: directory.file("downloads"),
            environment: { $0 == "HF_HUB_DISABLE_IMPLICIT_TOKEN" ? "1" : environmentValue($0) },
            now: SystemClock.now, tell: { _ in true })
        download.projectorChoice = .none
        if let path = settings.operands.first(where: ModelFiles.isThere) {
            throw UsageError("\(path) is on this computer. Name a public Hugging Face repository.")
        }
        let sources = try settings.operands.map(download.pinned)
        let kept = old.models.filter { sources.contains($0.source) }
        var models: [CuratedCatalog.Model] = []
        for source in sources where !models.contains(where: { $0.source == source }) {
            if let known = kept.first(where: { $0.source == source }) {
                models.append(known)
            } else {
                for remote in try download.find(source) { _ = try download.open(remote) }
                let name = name(for: source, beside: kept + models)
                models.append(try model(at: source, named: name, in: directory))
            }
            guard Set(models.map(\.manifest.name)).count == models.count else {
                throw CommandError(
                    "\(source) has the same name as another of these models. Choose one.")
            }
        }
        return models
    }

    /// The repository's name, since the one inside a GGUF file is often that of a training run. If
    /// another model has it, the file's name or the commit tells the two apart.
    private static func name(for source: String, beside others: [CuratedCatalog.Model]) -> String {
        let repository = Files.name(of: String(source.prefix { $0 != "@" }))
        let commit = source.drop { $0 != "@" }.dropFirst().prefix(7)
        let file = Files.name(of: String(source.drop { $0 != ":" }.dropFirst()))
        let isNewFile = file.hasSuffix(".gguf") && !others.contains { $0.source.hasSuffix(file) }
        let names = ([repository] + (isNewFile ? [file] : [])).map(
            ModelStore.usableName)
        let taken = others.map(\.manifest.name)
        return names.first { ModelName.find($0, among: taken) == nil }
            ?? "\(names[names.count - 1].prefix(Limits.modelNameByteCount - 8))-\(commit)"
    }

    /// Imports a model for its hashes, and deletes the weights again.
    private static func model(at source: String, named name: String, in directory: DataDirectory)
        throws
        -> CuratedCatalog.Model
    {
        let arguments = [source, "--name", name, "--text-only", "--data", directory.path]
        let pull = try Settings(
            GetCommand.specification, arguments: arguments,
            environment: { _ in nil }, readFile: { _ in nil })
        let manifest = try GetCommand.download(source, into: TargetDirectory(pull), pull).manifest
        try ModelStore(in: directory).remove(manifest.digest)
        guard manifest.generatesText else {
            throw CommandError(
                "\(manifest.name) generates no text, so a curated swarm can't serve it.")
        }
        return .init(SignedManifest(manifest, keys: try directory.keys()), source: source)
    }
}
