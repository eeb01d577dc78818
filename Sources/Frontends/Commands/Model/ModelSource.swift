import Checkpoints
import Downloads
import Identity
import Membership
import ModelManagement
import ModelMeasurement
import Platform
import Primitives
import Runtime
import Store
import Tensors
import TextGeneration
import Tokenizers
import Transformers
import Wire

/// The model that a command's SOURCE argument names: either a stored model or files at a path.
///
/// An argument that contains a slash or ends in `.gguf`, `.json` or `.model` is a path. Any other
/// is looked up in the store, in the current directory, and among Ollama's models.
enum ModelSource {
    case stored(StoredModel, ModelStore)
    /// A model read directly from files rather than the store: a GGUF file (possibly
    /// vocabulary-only), a Hugging Face directory, or tokenizer files.
    case checkpoint(Checkpoint, name: String)

    static func open(_ word: String, _ settings: Settings) throws -> ModelSource {
        let isPath = ModelReference.isPath(word)
        if !isPath || !ModelFiles.isThere(word) {
            let given = settings.mesh.data
            let store = ModelStore(
                visibleIn: given ?? DataDirectory.defaultPath(environment: environmentValue),
                isDefault: given == nil)
            if let model = try store.model(named: word) { return .stored(model, store) }
            if EmbeddedModel.isMeant(by: word) {
                return .checkpoint(try EmbeddedModel.checkpoint(), name: EmbeddedModel.name)
            }
            if !ModelFiles.isThere(word),
                let path = OllamaModel(word, environment: environmentValue)?.files["model"]
            {
                return .checkpoint(try ModelFiles.open(path), name: word)
            }
        }
        guard ModelFiles.isThere(word) else {
            throw CommandError(
                isPath
                    ? "No such file or directory: \(word)"
                    : "Model '\(word)' is not in the store or the current directory. See bored "
                        + "list, and get it with bored pull.")
        }
        return .checkpoint(try ModelFiles.open(word), name: word)
    }

    /// The sentence of help text that explains a command's SOURCE argument, which names a model.
    static let note =
        "SOURCE is a stored model, a GGUF file or a safetensors directory. No node is needed."

    /// The `--text` and `--file` options, through which commands such as `bored embed` take their
    /// input text.
    static let textOptions: [OptionSpecification] = [
        .init(.text, .value("TEXT"), "input text"),
        .init(.file, .value("FILE"), "read the input text from FILE; - for standard input"),
    ]

    var name: String {
        switch self {
        case .stored(let model, _): model.manifest.name
        case .checkpoint(_, let name): name
        }
    }

    /// Nil for a tokenizer alone, and for a model that can't run.
    var shape: ModelShape? {
        switch self {
        case .stored(let model, _): try? ModelShape(decoding: model.manifest.shape)
        case .checkpoint(let checkpoint, _): try? ModelShape(checkpoint)
        }
    }

    /// Reads a model's tokenizer data, such as its vocabulary, from the store or from the model's
    /// files.
    func tokenizerModel() throws -> TokenizerModel {
        switch self {
        case .stored(let model, let store):
            return try TextModel.tokenizerModel(of: model.manifest, store: store)
        case .checkpoint(let checkpoint, _):
            let model: TokenizerModel
            do { model = try TokenizerModel(checkpoint) } catch { throw CommandError("\(error)") }
            checkpoint.warnAboutTokenizer(model)
            return model
        }
    }

    /// Loads all of a model's weights to run in this process. Throws if the store has only some of
    /// its pieces.
    func localModel() throws -> LocalModel {
        switch self {
        case .stored(let model, let store):
            guard model.hasAllPieces else {
                throw CommandError(
                    "The store has only \(model.isComplete.count { $0 }) of the "
                        + "\(model.isComplete.count) pieces of \(name). Add the rest with bored "
                        + "model import PATH.")
            }
            return try LocalGeneration.load(
                try TextModel(model.manifest, store: store), store: store)
        case .checkpoint(let checkpoint, _):
            return try ModelStore.localModel(of: checkpoint)
        }
    }
}

extension Checkpoint {
    /// Prints a note for each chat template or tokenizer setting in a model's files that has no
    /// effect.
    ///
    /// - Parameter loaded: the checkpoint's tokenizer, if the caller has already loaded it.
    func warnAboutTokenizer(_ loaded: TokenizerModel? = nil) {
        let warnings = try? (loaded ?? TokenizerModel(self)).importWarnings(from: self)
        for warning in warnings ?? [] { Console.note("(\(warning))") }
    }
}

extension ModelStore {
    /// Finds the stored model that a command-line argument names. Throws if it names several.
    func model(named word: String) throws(CommandError) -> StoredModel? {
        do { return try uniqueModel(matching: word) } catch { throw CommandError(error) }
    }

    /// Normalizes the value of `--model` so that the store and peers can look it up. A model name
    /// resolves to its exact spelling. A path resolves to the model's digest, and is imported first
    /// if necessary.
    ///
    /// - Parameter needsVision: whether to add the vision encoder to a model whose files were
    ///   imported without it. Otherwise that import stays in use, since nodes may be serving it.
    func nameOfModel(_ word: String, keys: NodeKeys, needsVision: Bool = false) throws -> String {
        let isName =
            try !ModelReference.isPath(word)
            && (model(named: word) != nil || !ModelReference.isLocal(word))
        if isName { return writtenName(of: word) }
        guard let source = ModelFiles.Source(word) else {
            guard let stored = try model(named: word) else {
                // Opening a directory explains why it is no model.
                if Files.isDirectory(word) { _ = try ModelFiles.open(word) }
                throw CommandError("No such file or directory: \(word)")
            }
            return stored.manifest.digest.description
        }
        if let stored = model(from: source, needsVision: needsVision) {
            return stored.manifest.digest.description
        }
        let stored = model(from: source)?.manifest
        let opened = try ModelFiles.open(word, vision: .automatic, notify: ImportPrinter.show)
        if let stored, !opened.includesVision { return stored.digest.description }
        let checkpoint = prepared(
            opened, name: stored?.name, isCompatible: false, notify: ImportPrinter.show)
        var display = ImportDisplay(isQuiet: false, printsJSON: false)
        // The caller uses the digest, so no other computer's model has to give up its name.
        var provenance = Provenance()
        provenance.takesName = false
        let signed: SignedManifest
        do {
            defer { display.finish() }
            signed = try importModel(
                checkpoint, name: stored?.name, keys: keys, isNameUnique: true, source: source,
                provenance: provenance, handOff: { _ in nil }, progress: { display.show($0) })
        }
        checkpoint.warnAboutTokenizer()
        return signed.manifest.digest.description
    }
}

/// A model loaded into this process, for commands that work without a mesh.
struct OfflineModel {
    let name: String
    let model: LocalModel
    let kernels: Kernels
    let pool: ThreadPool
    let precision: Precision

    /// Loads the model named by the command's first positional argument into this process, with the
    /// kernels and threads that the options select.
    init(_ settings: Settings) throws {
        precision = try settings.precision()
        let source = try ModelSource.open(settings.operands[0], settings)
        name = source.name
        model = try source.localModel()
        if case .checkpoint(let checkpoint, _) = source { checkpoint.warnAboutTokenizer() }
        kernels = try settings.kernels()
        pool = try ThreadPool(threadCount: try settings.threadCount())
    }

    func tokenizer() throws -> Tokenizer {
        do { return try model.ends.makeTokenizer() } catch {
            throw CommandError("Cannot use the tokenizer of \(name): \(error).")
        }
    }

    var scorer: TokenScorer {
        TokenScorer(model, kernels: kernels, pool: pool, precision: precision)
    }
}

extension Settings {
    /// The token IDs from `--tokens`. They must be in the vocabulary and fit in the context, and
    /// there must be at least one.
    func tokens(for shape: ModelShape) throws -> [Int] {
        guard let text = string(.tokens) else {
            throw UsageError("bored \(command.name) needs --tokens ID,ID,...")
        }
        var ids: [Int] = []
        for word in text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = word.split(separator: " ")
            guard parts.count == 1, let id = Int(parts[0]), (0..<shape.vocabularySize).contains(id)
            else {
                throw UsageError(
                    "--tokens takes comma-separated token IDs from 0 to "
                        + "\(shape.vocabularySize - 1), not '\(word)'.")
            }
            ids.append(id)
        }
        guard ids.count <= shape.contextLength else {
            throw UsageError(
                "--tokens has \(ids.count) IDs, but the model's context length is "
                    + "\(shape.contextLength).")
        }
        return ids
    }

    /// The command's input text, from `--text` or from the file that `--file` names; `-` means
    /// standard input.
    func text() throws -> String {
        if let text = string(.text) {
            guard string(.file) == nil else {
                throw UsageError("bored \(command.name) takes --text or --file, not both.")
            }
            return text
        }
        guard let path = string(.file) else {
            throw UsageError("bored \(command.name) needs --text TEXT or --file FILE.")
        }
        return try TextFile.read(path)
    }
}
