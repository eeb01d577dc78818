internal import Primitives

/// What a stage wants done by its shell, which has the layers and the KV caches. All but
/// `closeCache` are answered with a `StageResult`.
public enum StageWork: Sendable {
    /// Make room for a request's KV cache.
    case openCache(StageOffer)
    /// Run the stage's layers over a step's rows.
    case compute(StageOffer, Step)
    /// Read keys and values of some of these positions, as many as `Limits.cachePartByteCount`
    /// carries and one at least. From the request's position limit on they are parts of the states
    /// of recurrent layers.
    case exportCache(RequestID, from: Int, upTo: Int)
    /// Put positions into a KV cache, behind those it has.
    case importCache(RequestID, from: Int, bytes: [UInt8])
    /// Forget a request and its KV cache.
    case closeCache(RequestID)
}

/// What came of a stage's work.
public enum StageResult: Sendable {
    /// `hasCachedRows` says whether what came of earlier rows of the same entry was cached,
    /// `statePartCount` in how many parts the states of recurrent layers travel.
    case cacheOpened(
        RequestID, refusal: RefusalReason?, hasCachedRows: Bool, statePartCount: Int = 0)
    /// The memory of its KV cache went to a request that began before it.
    case cacheDropped(RequestID)
    /// The output is nil where the step could not be run.
    case computed(Step, output: [UInt8]?, microseconds: UInt32)
    /// The step has hashes in place of its rows, and what came of these rows was not kept.
    case rowsNotKnown(Step)
    /// The bytes are nil where the positions could not be read.
    case cacheExported(RequestID, from: Int, upTo: Int, bytes: [UInt8]?)
    /// Where the cache ends now; nil where the bytes did not fit.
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
