internal import Primitives

/// Work that a stage hands to its shell, which owns the layers and KV caches. The shell answers
/// every case except `closeCache` with a `StageResult`.
public enum StageWork: Sendable {
    /// Allocate a request's KV cache.
    case openCache(StageOffer)
    /// Run the stage's layers on a step's activations.
    case compute(StageOffer, Step)
    /// Read the keys and values of as many of these positions as fit in
    /// `Limits.cachePartByteCount`, and at least one. Positions at or above the request's position
    /// limit denote parts of the recurrent states.
    case exportCache(RequestID, from: Int, upTo: Int)
    /// Append positions to a KV cache.
    case importCache(RequestID, from: Int, bytes: [UInt8])
    /// Free a request's KV cache.
    case closeCache(RequestID)
}

/// The shell's answer to a `StageWork` item.
public enum StageResult: Sendable {
    /// `hasCachedRows` says whether the prefix cache has data from the same entry. `statePartCount`
    /// is the number of parts in which the recurrent states are migrated.
    case cacheOpened(
        RequestID, refusal: RefusalReason?, hasCachedRows: Bool, statePartCount: Int = 0)
    /// The request's KV cache was evicted in favor of an older request.
    case cacheDropped(RequestID)
    /// `output` is nil if the step could not be run.
    case computed(Step, output: [UInt8]?, microseconds: UInt32)
    /// A hashed step missed the prefix cache.
    case rowsNotKnown(Step)
    /// `bytes` is nil if the positions could not be read.
    case cacheExported(RequestID, from: Int, upTo: Int, bytes: [UInt8]?)
    /// `position` is the new end of the cache, or nil if the bytes did not fit.
    case cacheImported(RequestID, position: Int?)

    public var request: RequestID {
        switch self {
        case .cacheOpened(let id, _, _, _), .cacheExported(let id, _, _, _),
            .cacheImported(let id, _), .cacheDropped(let id):
            id
        case .computed(let step, _, _), .rowsNotKnown(let step): step.request
        }
    }
}
