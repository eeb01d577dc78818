import Chats
import Identity
public import MeshNode
import Platform
import Primitives
import Runtime
public import Store
public import TextGeneration
import Tokenizers
import Transformers
public import Wire
import Workloads

/// A model that is ready for requests: this process has its tokenizer, embedding and output head,
/// and any layers that must run locally.
public struct OpenedModel: Sendable {
    public let signed: SignedManifest
    public let pieces: [PieceStatus]
    public let text: TextModel
    var traits: ModelTraits
    let grammars: ModelGrammars
    /// Whether a chat template may put today's date in the prompt.
    let readsDate: Bool
    /// The name or digest by which the model was requested.
    var requestedName: String
    var draft = DraftSource.automatic
    var storedDrafter: StoredDrafter?
    var storedHead: StoredDrafter?
    var localLayers = LocalLayers.none
    /// The model's vision encoder, if the model was opened for a prompt with images.
    var vision: OpenedEncoder?

    var digest: Digest { text.manifest.digest }

    init(
        _ stored: StoredModel, named name: String, _ store: ModelStore, templates: ChatTemplates,
        clock: (@Sendable () -> Int)? = nil
    ) throws(DataError) {
        requestedName = name
        signed = stored.signed
        pieces = store.statuses(of: stored.manifest)
        text = try TextModel(
            stored.manifest, store: store,
            chatTemplate: templates.source(for: stored.manifest, in: store), clock: clock)
        traits = ModelTraits(text)
        grammars = ModelGrammars(text)
        readsDate = [traits.chatTemplate, text.tokenizer.model.toolTemplate]
            .contains { $0?.contains("strftime_now") == true }
    }
}

/// The reason why the store can't open a model.
public enum OpenFailure: Error, Hashable, Sendable {
    /// The store has no model with the requested name. `others` lists the models it has.
    case notStored(others: [String])
    /// The store has a model's manifest, but not the piece with its embedding and output head.
    case endsMissing(SignedManifest, [PieceStatus])
    /// The store lacks a model's private layers or vision encoder, which must run in this process.
    /// `indices` are the positions of their pieces in the manifest.
    case layersMissing(SignedManifest, [PieceStatus], indices: [Int])
    /// The requested model only produces embeddings, so it can't be opened for text generation.
    case encoder(String)
    /// The requested model only reranks documents, so it can't be opened for text generation.
    case reranker(String)
    case draftHead(String)
    case unusable(String)
}

extension ModelStore {
    /// Opens a stored model for text generation, by its name, its digest or the file it was
    /// imported from.
    func open(
        _ name: String, keys: NodeKeys, templates: ChatTemplates
    ) throws(OpenFailure) -> OpenedModel {
        var found = models(meantBy: name)
        guard found.count < 2 else {
            throw .unusable(
                "\(found.count) stored models are named '\(name)'. Choose one by its digest, "
                    + "which bored model list shows.")
        }
        if let stored = found.first, !stored.generatesText {
            let name = stored.manifest.name
            if stored.manifest.isDraftHead { throw .draftHead(name) }
            throw stored.sequencePurpose == .reranking ? .reranker(name) : .encoder(name)
        }
        do throws(DataError) {
            if found.isEmpty, EmbeddedModel.isMeant(by: name) {
                try EmbeddedModel.add(to: self, keys: keys)
                found = models(matching: EmbeddedModel.name)
            }
            if let stored = found.first, stored.isComplete[0] {
                return try OpenedModel(stored, named: name, self, templates: templates)
            }
        } catch {
            throw .unusable("\(error)")
        }
        guard let stored = found.first else { throw .notStored(others: textModelNames) }
        throw .endsMissing(stored.signed, statuses(of: stored.manifest))
    }

    /// The names of the stored text generation models that have all their pieces.
    public var textModelNames: [String] {
        models().filter { $0.writesText && $0.supersededBy == nil }.map(\.manifest.name)
    }
}
