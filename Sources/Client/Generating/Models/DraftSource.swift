import Platform
import Primitives
public import Store
import Synchronization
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
    /// is on disk, or else with a stored draft head if this process runs the last layers, or else
    /// with a much smaller stored model if other computers run layers.
    case automatic
    case model(DraftModel)
}

/// A small model or a draft head, loaded in this process, that drafts tokens for larger models.
public final class DraftModel: Sendable {
    private enum Weights {
        case model(TextModel, LocalModel)
        case head(DraftHead)
    }

    let manifest: ModelManifest
    private let weights: Weights
    /// Whether a target model that it does not suit is refused, instead of falling back to
    /// `--draft auto`. That ends once it has suited one, so that a chat can switch models.
    let isRequired: Atomic<Bool>

    /// Loads a stored model as the draft model for speculative decoding. Throws if a piece is
    /// missing or damaged.
    public init(_ manifest: ModelManifest, store: ModelStore, isRequired: Bool) throws {
        self.manifest = manifest
        self.isRequired = Atomic(isRequired)
        if let shape = try? ModelShape(decoding: manifest.shape), shape.isDraftHead {
            let pieces = try manifest.pieces.map { try store.readPiece($0) }
            weights = .head(try DraftHead(shape: shape, pieces: pieces))
        } else {
            let text = try TextModel(manifest, store: store)
            weights = .model(text, try LocalGeneration.load(text, store: store))
        }
    }

    /// Why it cannot draft for a model, or nil if it can.
    func mismatch(with target: TextModel) -> String? {
        switch weights {
        case .model(let text, _): text.hasVocabulary(of: target) ? nil : "their vocabularies differ"
        case .head(let head):
            head.shape.isDraftHead(of: target.shape) ? nil : "it is the draft head of another model"
        }
    }

    /// Whether it can draft for a response whose last `layers` run in this process.
    fileprivate func works(with layers: LayerRange?, of target: ModelShape) -> Bool {
        guard case .head(let head) = weights else { return true }
        return layers.map { head.shape.findsKeys(in: $0, of: target) } ?? false
    }

    fileprivate func drafter(
        for target: TextModel, _ sampling: SamplingSettings, promptCount: Int, _ kernels: Kernels,
        _ pool: ThreadPool
    ) -> any Drafter {
        switch weights {
        case .model(_, let layers):
            ModelDrafter(
                layers, name: manifest.name, sampling: sampling, promptCount: promptCount,
                kernels: kernels, pool: pool)
        case .head(let head):
            HeadDrafter(
                head, name: manifest.name, for: target.ends, sampling: sampling,
                promptCount: promptCount, kernels: kernels, pool: pool)
        }
    }
}

extension OpenedModel {
    /// Returns a function that creates the drafter of one response, which runs a model, a draft
    /// head or an MTP layer. Nil if drafts can come from prompt lookup at most.
    func modelDrafter(
        for response: DistributedGeneration, kernels: Kernels, pool: ThreadPool
    ) -> (@Sendable () -> any Drafter)? {
        let (settings, promptCount) = (response.settings, response.answer.promptIDs.count)
        let (layers, now) = (response.ownLastLayers, SystemClock.now())
        @Sendable func drafter(_ small: DraftModel?) -> any Drafter {
            small?.drafter(for: text, settings.sampling, promptCount: promptCount, kernels, pool)
                ?? PromptLookup()
        }
        switch draft {
        case .none, .text: return nil
        case .model(let small):
            guard small.works(with: layers, of: text.shape) else { return nil }
            return { drafter(small) }
        case .automatic where text.mtpLayer != nil:
            return {
                text.drafter(for: settings, promptCount: promptCount, kernels: kernels, pool: pool)
            }
        case .automatic:
            if let layers, let storedHead, let head = storedHead.shape(at: now),
                head.findsKeys(in: layers, of: text.shape)
            {
                return { drafter(storedHead.model(for: text)) }
            }
            // On one computer, a draft model would read the prompt at the expense of the first
            // token, so it is used only on request.
            guard response.isRemote, let storedDrafter, storedDrafter.shape(at: now) != nil else {
                return nil
            }
            return { drafter(storedDrafter.model(for: text)) }
        }
    }

    /// What the source of drafts allows a stage that could generate by itself. It has only prompt
    /// lookup, so a model that the user has named keeps the sampling here.
    var orderPolicy: OrderPolicy? {
        var policy = OrderPolicy()
        switch draft {
        case .model: return nil
        case .none: policy.allowsDrafts = false
        case .text: break
        case .automatic:
            policy.prefersNearbyChain =
                text.mtpLayer != nil || storedDrafter?.shape(at: SystemClock.now()) != nil
        }
        return policy
    }

    /// Tells the user why the draft head that they named is of no use to a response, if so.
    func draftNotice(for response: DistributedGeneration) -> String? {
        guard case .model(let small) = draft,
            !small.works(with: response.ownLastLayers, of: text.shape)
        else { return nil }
        return "not drafting with \(small.manifest.name), which needs the model's last layers in "
            + "this process; use --alone"
    }
}
