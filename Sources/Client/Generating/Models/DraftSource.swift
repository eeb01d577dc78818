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
    /// is on disk, or else by prompt lookup.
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
        text = try TextModel(manifest, store: store)
        layers = try LocalGeneration.load(text, store: store)
        self.isRequired = isRequired
    }
}

extension OpenedModel {
    /// Creates the source of draft tokens for one response's speculative decoding; nil if that is
    /// off.
    ///
    /// - Parameter isBusy: whether many responses are running. MTP layers and draft models run on
    ///   the client's event loop, one response at a time, so under load they cost more than they
    ///   save.
    func drafter(
        for prompt: TokenPrompt, isBusy: Bool, kernels: Kernels, pool: ThreadPool
    ) -> (any Drafter)? {
        switch draft {
        case .none: return nil
        case .text: return PromptLookup()
        case .automatic where isBusy, .model where isBusy: return PromptLookup()
        case .automatic:
            return text.drafter(
                for: prompt.settings, promptCount: prompt.ids.count, kernels: kernels, pool: pool)
        case .model(let small):
            let tokenCount = min(prompt.settings.maximumTokenCount, Limits.cachePositionCount)
            return ModelDrafter(
                small.layers, sampling: prompt.settings.sampling, promptCount: prompt.ids.count,
                positionCount: prompt.ids.count + tokenCount, kernels: kernels, pool: pool)
        }
    }
}
