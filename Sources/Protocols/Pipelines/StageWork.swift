internal import Primitives

/// Work that a stage hands to its driver, which owns the layers and KV caches. The driver answers
/// every case except `halt` and `closeCache` with a `StageResult`.
public enum StageWork: Sendable {
    /// Asks the driver to allocate the KV cache for a request that is new to this stage.
    case openCache(StageOffer)
    /// Asks the driver to run a stage's layers on a step's activations.
    case compute(StageOffer, Step)
    /// Asks the driver to generate tokens. It answers after each step, up to a last answer.
    case generate(StageOffer, GenerationOrder)
    /// Asks the driver to end a request's order after its current step.
    case halt(RequestID)
    /// Asks the driver to read a range of positions from a request's KV cache for migration: as
    /// many as fit in `Limits.cachePartByteCount`, and at least one. Positions at or above the
    /// request's position limit denote parts of the recurrent states.
    case exportCache(RequestID, from: Int, upTo: Int)
    /// Asks the driver to append keys and values that arrived by migration to a request's KV cache.
    case importCache(RequestID, from: Int, bytes: [UInt8])
    /// Gives the driver a request's cache tags. It answers only if it is to restore a prefix.
    case tagRows(RowTags)
    /// Asks the driver to free a request's KV cache on this stage.
    case closeCache(RequestID)
}

/// The driver's answer to work that a stage asked for, such as computing a step or allocating a KV
/// cache.
public enum StageResult: Sendable {
    /// The driver has allocated a request's KV cache, or refused to. `hasCachedRows` says whether
    /// the prefix cache has data from the same entry. `statePartCount` is the number of parts in
    /// which the recurrent states are migrated.
    case cacheOpened(
        RequestID, refusal: RefusalReason?, hasCachedRows: Bool, statePartCount: Int = 0)
    /// The driver evicted a request's KV cache on this stage in favor of an older request.
    case cacheDropped(RequestID)
    /// The driver has run a stage's layers on a step. `output` has the resulting activations, or is
    /// nil if the step could not be run.
    case computed(Step, output: [UInt8]?, microseconds: UInt32)
    /// The driver has come further with the order of a request's seat, or has given it up.
    case generated(RequestID, seat: Int, GenerationProgress)
    /// A step that carried only prefix hashes missed the stage's prefix cache, so its activations
    /// are needed.
    case rowsNotKnown(Step)
    /// The driver has read a range of a request's KV cache for migration. `bytes` is nil if that
    /// failed.
    case cacheExported(RequestID, from: Int, upTo: Int, bytes: [UInt8]?)
    /// The driver has appended a migrated part to a request's KV cache. `position` is the new end
    /// of the cache, or nil if the bytes did not fit.
    case cacheImported(RequestID, position: Int?)
    /// A request's KV cache now has so many positions from the prefix cache.
    case prefixRestored(RequestID, count: Int)
    /// Restoring a prefix waits for the node to fetch what it can of these blocks.
    case blocksMissing(RequestID, MissingBlocks)

    /// The result of an order that the driver does not start.
    public static func declining(_ order: GenerationOrder, isUnsuitable: Bool = false)
        -> StageResult
    {
        var nothing = GenerationProgress(position: order.position, isLast: true)
        nothing.isUnsuitable = isUnsuitable
        return .generated(order.request, seat: order.seat, nothing)
    }

    public var request: RequestID {
        switch self {
        case .cacheOpened(let id, _, _, _), .cacheExported(let id, _, _, _),
            .cacheImported(let id, _), .cacheDropped(let id), .prefixRestored(let id, _),
            .blocksMissing(let id, _), .generated(let id, _, _):
            id
        case .computed(let step, _, _), .rowsNotKnown(let step): step.request
        }
    }
}
