import Checkpoints
import Platform
import Primitives

/// The files to download for one model, selected from a Hugging Face repository's file list.
public struct ModelChoice: Hashable, Sendable {
    public var files: [RepositoryFile]
    /// Whether the downloaded model is imported as a directory (safetensors) rather than from its
    /// first file (GGUF).
    public var isFolder: Bool
    /// A message that tells the user which quantization will be downloaded, if they named none and
    /// the repository has several.
    public var note: String?
    /// The mmproj file to download with a GGUF model, which is not among its `files`.
    public private(set) var projector: RepositoryFile?

    public var byteCount: Int { files.reduce(0) { $0 + max(0, $1.byteCount) } }

    /// The default quantizations in order of preference, the same as in llama.cpp, Ollama and LM
    /// Studio.
    static let standards = ["Q4_K_M", "Q4_0"]

    /// Selects the files of the requested model from a Hugging Face repository's file list. Unless
    /// exactly one model matches, throws an error that lists the models and how to request them.
    public init(_ choice: RepositoryAddress.Choice, from listing: RepositoryListing)
        throws(DownloadError)
    {
        let models = GGUFModel.all(in: listing.files)
        switch choice {
        case .any:
            if models.isEmpty {
                self = try Self.folder(of: listing)
                return
            }
            if models.count == 1 {
                self.init(files: models[0].files, isFolder: false)
                return
            }
            for standard in Self.standards {
                let found = models.filter { $0.has(standard) }
                guard found.count == 1 else { continue }
                self.init(files: found[0].files, isFolder: false)
                let other = models.first { $0 != found[0] }?.word(among: models) ?? ""
                note =
                    "Using \(standard), the default of \(models.count) quantizations: "
                    + "\(sizeText(byteCount)). To choose another: bored pull "
                    + listing.name + other
                return
            }
            throw Self.ambiguous(
                "\(listing.name) has \(models.count) models. Choose one:", models, listing)
        case .quantisation(let word):
            let found = models.filter { $0.has(word) }
            guard found.count != 1 else {
                self.init(files: found[0].files, isFolder: false)
                return
            }
            if found.isEmpty {
                throw models.isEmpty
                    ? DownloadError(
                        "\(listing.name) has no GGUF files. Try again without ':\(word)'.")
                    : Self.ambiguous(
                        "\(listing.name) has no model that matches '\(word)'. Available models:",
                        models, listing)
            }
            throw Self.ambiguous(
                "\(found.count) models in \(listing.name) match '\(word)'. Choose one:", found,
                listing)
        case .file(let path):
            self = try Self.file(path, of: listing, models)
        }
    }

    /// Adds to the selected files of a GGUF model the repository's mmproj file for it, if any.
    public func with(_ choice: ProjectorChoice, from listing: RepositoryListing)
        throws(DownloadError) -> ModelChoice
    {
        guard !isFolder, let first = files.first else { return self }
        var result = self
        let file = try choice.file(for: first, in: listing)
        result.projector = files.contains { $0.name == file?.name } ? nil : file
        return result
    }

    /// Every file to download for a model, with the mmproj file last.
    var allFiles: [RepositoryFile] { files + (projector.map { [$0] } ?? []) }

    /// The path of one of a model's files in a download directory. An mmproj or MTP file goes
    /// beside the model's first file, wherever the repository has it.
    func path(of file: RepositoryFile, in place: String) -> String {
        guard file.path == projector?.path || MTPFile.isOne(file.name) else {
            return "\(place)/\(file.path)"
        }
        return Files.parent(of: "\(place)/\(files[0].path)") + "/" + file.name
    }

    init(files: [RepositoryFile], isFolder: Bool) {
        self.files = files
        self.isFolder = isFolder
    }

    /// Selects a file to download from a repository by its path or name, together with the other
    /// parts if it is a split GGUF file.
    private static func file(
        _ path: String, of listing: RepositoryListing, _ models: [GGUFModel]
    ) throws(DownloadError) -> ModelChoice {
        let found = GGUFModel.forms(in: listing.files).filter { model in
            model.files.contains { $0.path == path || $0.name == path }
        }
        if found.count == 1 { return ModelChoice(files: found[0].files, isFolder: false) }
        // Safetensors weights need the files next to them.
        if listing.files.contains(where: { $0.path == path }), path.hasSuffix(".safetensors") {
            return try folder(of: listing)
        }
        if let file = listing.files.first(where: { $0.path == path }) {
            return ModelChoice(files: [file], isFolder: false)
        }
        guard !models.isEmpty else {
            throw DownloadError("\(listing.name) has no file '\(path)', and no other GGUF file.")
        }
        throw ambiguous("\(listing.name) has no file '\(path)'. Available models:", models, listing)
    }

    /// Selects the files to download for a safetensors model: the weights, the configuration and
    /// the tokenizer.
    private static func folder(of listing: RepositoryListing) throws(DownloadError) -> ModelChoice {
        var files = listing.files.filter { file in
            !file.path.contains("/") && SafetensorsDirectory.isWanted(file.path)
        }
        let weights = files.filter { $0.path.hasSuffix(".safetensors") }
        if weights.allSatisfy({ $0.path.hasPrefix("adapter_") }),
            files.contains(where: { $0.path == "adapter_config.json" })
        {
            throw DownloadError("\(listing.name) is \(OtherFiles.adapter(of: nil)).")
        }
        guard !weights.isEmpty else {
            let isOld = listing.files.contains { $0.path.hasSuffix(".bin") }
            throw DownloadError(
                "\(listing.name) has neither GGUF files nor safetensors"
                    + (isOld ? ", only weights in PyTorch's old format" : "")
                    + ". Look for a version with GGUF in its name.")
        }
        // Some repositories have the weights twice: sharded and whole, or in another layout too.
        let isSharded =
            files.contains { $0.path == "model.safetensors.index.json" }
            && weights.contains { $0.path.hasPrefix("model-0") }
        let used = weights.filter {
            isSharded ? $0.path.hasPrefix("model-0") : $0.path == "model.safetensors"
        }
        if !used.isEmpty { files.removeAll { weights.contains($0) && !used.contains($0) } }
        files += listing.files.filter { file in
            file.path == SafetensorsDirectory.toolTemplateFile
                || file.path.hasSuffix("_Pooling/config.json")
                // EmbeddingGemma has two dense layers after its pooling.
                || file.path.hasSuffix("_Dense/config.json")
                || file.path.hasSuffix("_Dense/model.safetensors")
        }
        // Small files come first, because they show whether the model is supported.
        files.sort { ($0.byteCount, $0.path) < ($1.byteCount, $1.path) }
        return ModelChoice(files: files, isFolder: true)
    }

    /// Builds the error that asks the user to choose among a repository's models: `sentence`, then
    /// each model's size and download command.
    private static func ambiguous(
        _ sentence: String, _ models: [GGUFModel], _ listing: RepositoryListing
    ) -> DownloadError {
        let rows = models.map { model in
            let word = model.word(among: models)
            return (
                sizeText(model.byteCount),
                "bored pull \(listing.name)\(word)"
            )
        }
        let width = rows.map(\.0.count).max() ?? 0
        let lines = rows.map { row in
            "  " + String(repeating: " ", count: width - row.0.count) + row.0 + "  " + row.1
        }
        return DownloadError(([sentence] + lines).joined(separator: "\n"))
    }
}
