import Checkpoints
import Primitives

/// The files of one model, chosen from those of a repository.
public struct ModelChoice: Hashable, Sendable {
    public var files: [RepositoryFile]
    /// Whether the model is the folder of these files, not the first of them.
    public var isFolder: Bool
    /// Says which quantisation was taken, where the person named none and there are others.
    public var note: String?

    public var byteCount: Int { files.reduce(0) { $0 + max(0, $1.byteCount) } }

    /// What is taken where a repository has one model in many quantisations, the first that it has:
    /// also what llama.cpp, Ollama and LM Studio take.
    static let standards = ["Q4_K_M", "Q4_0"]

    /// Chooses from `listing`, or says what there is and how to ask for it.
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
                    "Taking \(standard), the usual one of \(models.count): "
                    + "\(sizeText(byteCount)). For another one: bored model get "
                    + listing.name + other
                return
            }
            throw Self.ambiguous(
                "\(listing.name) has \(models.count) models: say which one.", models, listing)
        case .quantisation(let word):
            let found = models.filter { $0.has(word) }
            guard found.count != 1 else {
                self.init(files: found[0].files, isFolder: false)
                return
            }
            if found.isEmpty {
                throw models.isEmpty
                    ? DownloadError(
                        "\(listing.name) has no GGUF files, so leave ':\(word)' out.")
                    : Self.ambiguous(
                        "\(listing.name) has no '\(word)'. It has:", models, listing)
            }
            throw Self.ambiguous(
                "\(found.count) models of \(listing.name) are '\(word)': say which one.", found,
                listing)
        case .file(let path):
            self = try Self.file(path, of: listing, models)
        }
    }

    init(files: [RepositoryFile], isFolder: Bool) {
        self.files = files
        self.isFolder = isFolder
    }

    /// A GGUF file with its other parts, by its path or its name alone.
    private static func file(
        _ path: String, of listing: RepositoryListing, _ models: [GGUFModel]
    ) throws(DownloadError) -> ModelChoice {
        let found = models.filter { model in
            model.files.contains { $0.path == path || $0.name == path }
        }
        if found.count == 1 { return ModelChoice(files: found[0].files, isFolder: false) }
        // Weights in safetensors need the files beside them.
        if listing.files.contains(where: { $0.path == path }), path.hasSuffix(".safetensors") {
            return try folder(of: listing)
        }
        if let file = listing.files.first(where: { $0.path == path }) {
            return ModelChoice(files: [file], isFolder: false)
        }
        guard !models.isEmpty else {
            throw DownloadError("\(listing.name) has no file '\(path)', and no other GGUF file.")
        }
        throw ambiguous("\(listing.name) has no file '\(path)'. It has:", models, listing)
    }

    /// The weights in safetensors with the configuration and the tokenizer.
    private static func folder(of listing: RepositoryListing) throws(DownloadError) -> ModelChoice {
        var files = listing.files.filter { file in
            !file.path.contains("/") && SafetensorsDirectory.isWanted(file.path)
        }
        let weights = files.filter { $0.path.hasSuffix(".safetensors") }
        guard !weights.isEmpty else {
            let isOld = listing.files.contains { $0.path.hasSuffix(".bin") }
            throw DownloadError(
                "\(listing.name) has neither GGUF files nor safetensors"
                    + (isOld ? ", only weights in PyTorch's old format" : "")
                    + ": look for a copy with GGUF in its name.")
        }
        // Some repositories have the weights a second time, in one file beside the parts.
        if listing.files.contains(where: { $0.path == "model.safetensors.index.json" }),
            weights.contains(where: { $0.path.hasPrefix("model-0") })
        {
            files.removeAll { file in
                file.path.hasSuffix(".safetensors") && !file.path.hasPrefix("model-0")
            }
        }
        files += listing.files.filter { file in
            file.path == SafetensorsDirectory.toolTemplateFile
                || file.path.hasSuffix("_Pooling/config.json")
                // EmbeddingGemma has two matrices behind its pooling.
                || file.path.hasSuffix("_Dense/config.json")
                || file.path.hasSuffix("_Dense/model.safetensors")
        }
        // Small ones first: they say whether the model can be used at all.
        files.sort { ($0.byteCount, $0.path) < ($1.byteCount, $1.path) }
        return ModelChoice(files: files, isFolder: true)
    }

    /// A sentence, and below it each model with its size and with what to type for it.
    private static func ambiguous(
        _ sentence: String, _ models: [GGUFModel], _ listing: RepositoryListing
    ) -> DownloadError {
        let rows = models.map { model in
            let word = model.word(among: models)
            return (
                sizeText(model.files.reduce(0) { $0 + max(0, $1.byteCount) }),
                "bored model get \(listing.name)\(word)"
            )
        }
        let width = rows.map(\.0.count).max() ?? 0
        let lines = rows.map { row in
            "  " + String(repeating: " ", count: width - row.0.count) + row.0 + "  " + row.1
        }
        return DownloadError(([sentence] + lines).joined(separator: "\n"))
    }
}

/// A GGUF file, or all parts of one.
struct GGUFModel: Hashable {
    /// In the order of their numbers.
    var files: [RepositoryFile]
    /// The path without the part's number and the ending.
    var stem: String

    /// The models of a repository; files of images, statistics and the like are none.
    static func all(in files: [RepositoryFile]) -> [GGUFModel] {
        var models: [GGUFModel] = []
        for file in files.sorted(by: { $0.path < $1.path }) {
            let name = file.name.lowercased()
            guard name.hasSuffix(".gguf"), !name.contains("mmproj"), !name.contains("imatrix")
            else { continue }
            let stem =
                SplitName.parse(file.path)?.stem ?? String(file.path.dropLast(".gguf".count))
            if let last = models.last, last.stem == stem {
                models[models.count - 1].files.append(file)
            } else {
                models.append(GGUFModel(files: [file], stem: stem))
            }
        }
        return models
    }

    /// Whether a word such as `Q4_K_M` stands in the path as a whole one.
    func has(_ word: String) -> Bool {
        let text = Array(stem.lowercased().utf8)
        let wanted = Array(word.lowercased().utf8)
        guard !wanted.isEmpty, text.count >= wanted.count else { return false }
        let isMark: (UInt8) -> Bool = { [UInt8(ascii: "-"), 46, 47].contains($0) }
        return (0...text.count - wanted.count).contains { start in
            let end = start + wanted.count
            return text[start..<end].elementsEqual(wanted)
                && (start == 0 || isMark(text[start - 1]))
                && (end == text.count || isMark(text[end]))
        }
    }

    /// What to type behind the repository for this one: `:Q4_K_M`, or its file.
    func word(among models: [GGUFModel]) -> String {
        let name = stem.split(separator: "/").last ?? ""
        if let mark = name.lastIndex(where: { $0 == "-" || $0 == "." }) {
            let tail = String(name[mark...].dropFirst())
            if tail.contains(where: \.isNumber), models.count(where: { $0.has(tail) }) == 1 {
                return ":" + tail
            }
        }
        return "/" + files[0].path
    }
}

/// Bytes for people: `1.5 GiB`.
public func sizeText(_ byteCount: Int) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"]
    var value = Double(byteCount)
    var unit = 0
    while value >= 1_024, unit < units.count - 1 {
        value /= 1_024
        unit += 1
    }
    return decimal(value, unit == 0 ? 0 : 1) + " " + units[unit]
}
