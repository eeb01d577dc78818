import Checkpoints
import Identity
import Primitives
import Runtime
import Tensors
import Tokenizers
import Transformers
import Wire

/// The model that the operand SOURCE names: one of the store, or files at a path.
///
/// An operand with a slash, or that ends in `.gguf`, `.json` or `.model`, is a path; any other one
/// is looked up in the store first, then in the current directory.
enum ModelSource {
    case stored(StoredModel, ModelStore)
    /// A GGUF file, also one with a vocabulary alone, a Hugging Face directory, or the files of a
    /// tokenizer.
    case checkpoint(Checkpoint, name: String)

    static func open(_ word: String, _ settings: Settings) throws -> ModelSource {
        let isPath = isPath(word)
        if !isPath {
            let store = ModelStore(
                path: (settings.string("data")
                    ?? DataDirectory.defaultPath(environment: environmentValue)) + "/models")
            if let stored = try store.model(named: word) { return .stored(stored, store) }
            if EmbeddedModel.isMeant(by: word) {
                return .checkpoint(try EmbeddedModel.checkpoint(), name: EmbeddedModel.name)
            }
        }
        guard ModelFiles.isThere(word) else {
            throw CommandError(
                isPath
                    ? "There is no file or folder \(word)."
                    : "Neither the store nor this folder has a model '\(word)': see bored model "
                        + "list, or bring one in with bored model import PATH.")
        }
        return .checkpoint(try ModelFiles.open(word), name: word)
    }

    /// Whether a word can only be a path, and no name of a model.
    static func isPath(_ word: String) -> Bool {
        word.contains("/") || word == "." || word == ".."
            || [".gguf", ".json", ".model"].contains { word.hasSuffix($0) }
    }

    /// What commands that take a source say about it.
    static let note =
        "SOURCE is a model of the store, a GGUF file or a safetensors folder. No node is needed."

    /// For commands that read a text: see `Settings.text`.
    static let textOptions: [OptionSpecification] = [
        .init("text", .value("TEXT"), "the text"),
        .init("file", .value("FILE"), "the text, in a file; - reads the standard input"),
    ]

    var name: String {
        switch self {
        case .stored(let model, _): model.manifest.name
        case .checkpoint(_, let name): name
        }
    }

    /// The data of the tokenizer.
    func tokenizerModel() throws -> TokenizerModel {
        switch self {
        case .stored(let model, let store):
            return try TextModel.tokenizerModel(of: model.manifest, store: store)
        case .checkpoint(let checkpoint, _):
            do { return try TokenizerModel(checkpoint) } catch { throw CommandError("\(error)") }
        }
    }

    /// Loads the whole model. Throws if the store has only some of its pieces.
    func localModel() throws -> LocalModel {
        switch self {
        case .stored(let model, let store):
            guard model.hasAllPieces else {
                throw CommandError(
                    "The store has \(model.isComplete.count { $0 }) of the "
                        + "\(model.isComplete.count) pieces of \(name): bring it in with bored "
                        + "model import PATH.")
            }
            return try LocalGeneration.load(
                try TextModel(model.manifest, store: store), store: store)
        case .checkpoint(let checkpoint, _):
            return try ModelStore.localModel(of: checkpoint)
        }
    }
}

extension ModelStore {
    /// The model of this name, or whose digest begins with these digits, or that was imported from
    /// a file of this name; nil if there is none. Throws if there are several.
    func model(named word: String) throws(CommandError) -> StoredModel? {
        var found = models(matching: word)
        if found.isEmpty { found = models(fromFile: word) }
        guard found.count < 2 else {
            throw CommandError(
                "\(found.count) models of the store are called '\(word)': name one by its digest, "
                    + "as bored model list shows it.")
        }
        return found.first
    }

    /// What `--model` names, for `model(named:)` and for peers: a name as its owner wrote it; files
    /// at a path are imported unless they were before, and become the digest of their model.
    func nameOfModel(_ word: String, keys: NodeKeys) throws -> String {
        let isName =
            try !ModelSource.isPath(word)
            && (model(named: word) != nil || !ModelFiles.isThere(word))
        if isName { return writtenName(of: word) }
        guard let source = ModelFiles.Source(word) else {
            guard let stored = try model(named: word) else {
                throw CommandError("There is no file or folder \(word).")
            }
            return stored.manifest.digest.description
        }
        if let stored = model(from: source) { return stored.manifest.digest.description }
        let signed = try importFiles(try ModelFiles.open(word), from: source, keys: keys)
        return signed.manifest.digest.description
    }
}

/// A model in this process, for commands that work without a mesh.
struct OfflineModel {
    let name: String
    let model: LocalModel
    let kernels: Kernels
    let pool: ThreadPool
    let activations: ActivationFormat

    /// The model that the command's first operand names.
    init(_ settings: Settings) throws {
        activations = try settings.activations()
        let source = try ModelSource.open(settings.operands[0], settings)
        name = source.name
        model = try source.localModel()
        kernels = try settings.kernels()
        pool = try ThreadPool(threadCount: try settings.threadCount())
    }

    func tokenizer() throws -> Tokenizer {
        do { return try model.ends.makeTokenizer() } catch {
            throw CommandError("The tokenizer of \(name) can't be used: \(error).")
        }
    }

    /// Calls `tell` with the logits of each position that `wants` returns true for, in order.
    func eachLogits(
        of ids: ArraySlice<Int>, wants: (Int) -> Bool, tell: (_ position: Int, [Float]) -> Void
    ) {
        let rowCount = min(ids.count, 64)
        var run = LocalRun(
            model, kernels: kernels, positionCount: ids.count, rowCountMaximum: rowCount,
            activations: activations)
        for first in stride(from: 0, to: ids.count, by: rowCount) {
            let step = ids.dropFirst(first).prefix(rowCount)
            let skipped = (0..<step.count).first { wants(first + $0) } ?? step.count
            run.append(step, outputRowCount: step.count - skipped, pool: pool)
            for row in skipped..<step.count where wants(first + row) {
                tell(first + row, run.logits(row: row - skipped, pool: pool))
            }
        }
    }
}

extension Settings {
    /// The ids behind `--tokens`: at least one, each of the vocabulary, no more than the context.
    func tokens(for shape: ModelShape) throws -> [Int] {
        guard let text = string("tokens") else {
            throw UsageError("bored \(command.name) needs --tokens ID,ID,...")
        }
        var ids: [Int] = []
        for word in text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = word.split(separator: " ")
            guard parts.count == 1, let id = Int(parts[0]), (0..<shape.vocabularySize).contains(id)
            else {
                throw UsageError(
                    "--tokens takes ids from 0 to \(shape.vocabularySize - 1) with commas between, "
                        + "not '\(word)'.")
            }
            ids.append(id)
        }
        guard ids.count <= shape.contextLength else {
            throw UsageError(
                "--tokens has \(ids.count) ids, and the model's context is \(shape.contextLength).")
        }
        return ids
    }

    /// The text behind `--text`, or in the file behind `--file`; `-` is the standard input.
    func text() throws -> String {
        if let text = string("text") {
            guard string("file") == nil else {
                throw UsageError("bored \(command.name) takes --text or --file, not both.")
            }
            return text
        }
        guard let path = string("file") else {
            throw UsageError("bored \(command.name) needs --text TEXT or --file FILE.")
        }
        return try TextFile.read(path)
    }
}
