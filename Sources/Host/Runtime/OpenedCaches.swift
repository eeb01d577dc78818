public import Pipelines

/// Tracks the requests for which the engine has, or is about to have, a KV cache to free.
public struct OpenedCaches {
    private var ids: Set<RequestID> = []
    /// For each request, how many calls to open its KV cache the engine has yet to answer. A
    /// request may be reopened before the first open completes.
    private var pending: [RequestID: Int] = [:]

    public init() {}

    /// Records that the inference engine was asked to open a request's KV cache.
    public mutating func ask(_ id: RequestID) {
        ids.insert(id)
        pending[id, default: 0] += 1
    }

    /// Records whether the engine could open a request's KV cache. Returns false if a later open is
    /// still pending: this cache is then about to be closed, and any steps submitted to it would be
    /// lost.
    @discardableResult
    public mutating func answer(_ id: RequestID, isOpen: Bool) -> Bool {
        let count = (pending[id] ?? 1) - 1
        pending[id] = count == 0 ? nil : count
        if count == 0, !isOpen { ids.remove(id) }
        return count == 0
    }

    /// Stops tracking a request, and returns whether the engine has a KV cache of it to free.
    public mutating func close(_ id: RequestID) -> Bool { ids.remove(id) != nil }

    /// The number of requests whose KV cache is open or being opened.
    public var count: Int { max(ids.count, pending.count) }
}
