internal import Identity
public import Primitives

/// Keeps the customers of an entry out of each other's prefix cache on stages that predate the
/// record flag `separatesCaches`, and so have one cache for the whole entry.
extension ChainClient {
    /// The nodes that must not take a customer's request at the moment: those that can't separate
    /// prefix caches and are running another customer's request, whose KV pages they would share.
    public func nodesClosed(to customer: CustomerID) -> [NodeID] {
        guard customer != .owner else { return [] }
        return requests.values.flatMap { request -> [NodeID] in
            guard request.customer != customer else { return [] }
            return (request.stages + request.successors.values)
                .filter { !request.hasOwnCache(at: $0.record) }.map(\.node)
        }
    }
}

extension ClientRequest {
    /// Whether a stage has a prefix cache that only a request's customer uses. The owner's requests
    /// use the entry's cache, which every stage has.
    func hasOwnCache(at record: NodeRecord) -> Bool {
        customer == .owner || record.flags.contains(.separatesCaches)
    }
}
