public import Primitives

/// A source of draft tokens for speculative decoding. A wrong draft costs time but never changes
/// the output, because each token depends only on its position's logits and random number.
public protocol Drafter: AnyObject {
    /// What users are told that the drafts come from.
    var name: String { get }

    /// Proposes the token that follows the request's.
    func draft(_ request: DraftRequest) -> DraftOutcome

    /// Gives a drafter the last layer's hidden states for the sampled positions from `start` on.
    /// These include rejected draft positions, which the next call replaces.
    func read(_ rows: [Float], start: Int)

    /// Gives a drafter access to the KV cache of those of the model's layers that run in this
    /// process.
    func readCache(with access: @escaping CacheAccess)
}

/// Calls a function with a response's KV cache while no step uses it, and returns the result.
/// Returns false if the cache is gone.
public typealias CacheAccess = ((RequestKVCache) -> Bool) -> Bool

extension Drafter {
    public func read(_ rows: [Float], start: Int) {}
    public func readCache(with access: @escaping CacheAccess) {}
}

/// Asks a drafter for one token.
public struct DraftRequest: Sendable {
    /// The prompt and the response so far, followed by earlier drafts.
    public var ids: [Int]
    /// The number of leading tokens that are final. Within a response, it never decreases.
    public var confirmedCount: Int

    public init(ids: [Int], confirmedCount: Int? = nil) {
        self.ids = ids
        self.confirmedCount = confirmedCount ?? ids.count
    }
}

public enum DraftOutcome: Hashable, Sendable {
    /// A token, and the probability that it is right if the tokens before it are.
    case token(Int, confidence: Double)
    /// The drafter has read some tokens that it had not seen, and has to be asked again. This keeps
    /// each call short.
    case behind
    /// The drafter has no proposal for this position.
    case nothing
}

/// A source of draft tokens paired with a clock, so that speculative decoding can adapt to the time
/// that it saves.
public struct Drafting {
    public var drafter: any Drafter
    public var now: () -> Instant

    public init(_ drafter: any Drafter, now: @escaping () -> Instant) {
        self.drafter = drafter
        self.now = now
    }
}
