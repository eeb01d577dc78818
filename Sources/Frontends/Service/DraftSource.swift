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
    /// Drafts repeat earlier text of the prompt or response (prompt lookup).
    case text
    /// Drafts come from the model's MTP layer if it is on disk, or else from prompt lookup.
    case automatic
    case model(DraftModel)
}

/// A small model, loaded in this process, that drafts tokens for larger models with the same
/// vocabulary.
public struct DraftModel: Sendable {
    let text: TextModel
    let layers: LocalModel
    /// Whether a model with another vocabulary is refused. If not, that model drafts automatically.
    let isRequired: Bool

    /// Loads a stored model for drafting. Throws if a piece is missing or damaged.
    public init(_ manifest: ModelManifest, store: ModelStore, isRequired: Bool) throws {
        text = try TextModel(manifest, store: store)
        layers = try LocalGeneration.load(text, store: store)
        self.isRequired = isRequired
    }
}

extension OpenedModel {
    /// Creates the drafter for one response.
    ///
    /// - Parameter isBusy: whether many responses are running. MTP layers and draft models run on
    ///   the service's thread, one response at a time, so under load they cost more than they save.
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
