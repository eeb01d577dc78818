import Platform
import Primitives
public import Store
import Tensors
import TextGeneration
import Transformers
public import Wire

/// Where a client gets draft tokens for speculative decoding. The choice never changes the output.
public enum DraftSource: Sendable {
    case none
    /// Speculative decoding drafts tokens by repeating earlier text of the prompt or response
    /// (prompt lookup).
    case text
    /// Speculative decoding drafts tokens with the model's multi-token prediction (MTP) layer if it
    /// is on disk, or else with a much smaller stored model if other computers run the layers.
    case automatic
    case model(DraftModel)
}

/// A small model, loaded in this process, that drafts tokens for larger models with the same
/// vocabulary.
public struct DraftModel: Sendable {
    let text: TextModel
    let layers: LocalModel
    /// Whether a target model is refused if its vocabulary differs from the draft model's. If not,
    /// it falls back to `--draft auto`.
    let isRequired: Bool

    /// Loads a stored model as the draft model for speculative decoding. Throws if a piece is
    /// missing or damaged.
    public init(_ manifest: ModelManifest, store: ModelStore, isRequired: Bool) throws {
        try self.init(try TextModel(manifest, store: store), store: store, isRequired: isRequired)
    }

    init(_ text: TextModel, store: ModelStore, isRequired: Bool) throws {
        self.text = text
        layers = try LocalGeneration.load(text, store: store)
        self.isRequired = isRequired
    }
}

extension OpenedModel {
    /// Returns a function that creates the drafter of one response, which runs a model or an MTP
    /// layer. Nil if drafts can come from prompt lookup at most.
    ///
    /// - Parameter isRemote: whether other computers run layers. If not, a draft model would read
    ///   the prompt at the expense of the first token, so it is used only on request.
    func modelDrafter(
        for settings: GenerationSettings, promptCount: Int, isRemote: Bool, kernels: Kernels,
        pool: ThreadPool
    ) -> (@Sendable () -> any Drafter)? {
        @Sendable func drafter(_ small: DraftModel) -> any Drafter {
            ModelDrafter(
                small.layers, name: small.text.manifest.name, sampling: settings.sampling,
                promptCount: promptCount,
                kernels: kernels, pool: pool)
        }
        switch draft {
        case .none, .text: return nil
        case .model(let small): return { drafter(small) }
        case .automatic where text.mtpLayer != nil:
            return {
                text.drafter(for: settings, promptCount: promptCount, kernels: kernels, pool: pool)
            }
        case .automatic:
            guard isRemote, let storedDrafter, storedDrafter.mayExist(at: SystemClock.now()) else {
                return nil
            }
            return { storedDrafter.model(for: text).map(drafter) ?? PromptLookup() }
        }
    }
}
