public import Pipelines
public import Primitives
internal import Trust

/// The driver's interface for having a request's only stage generate tokens by itself.
extension Node {
    /// Whether a request's stage may be given an order now.
    public func acceptsOrder(_ id: RequestID) -> Bool {
        guard router.contains(id), pipelines.client.acceptsOrder(id) else { return false }
        return verifier.isChecking(id)
            ? verifier.acceptsOrder(id)
            : pipelines.client.chain(of: id).allSatisfy { permits(.takeOrders, by: $0.node) }
    }

    /// Whether a peer is on this computer or its local network.
    public func isNearby(_ peer: NodeID) -> Bool { relation(to: peer).isNearby }

    /// Sends an order that `acceptsOrder` allows. `generated` events follow until one is the last,
    /// or until the request is rewound. A request that is being checked can't go on afterward.
    public mutating func place(
        _ order: GenerationOrder, vocabularySize: Int, at now: Instant, into outbox: inout Outbox
    ) {
        if verifier.isChecking(order.request) {
            verifier.place(order, vocabularySize: vocabularySize)
            apply([.sendSteps(order.request)], at: now)
        } else {
            pipelines.client.place(order, vocabularySize: vocabularySize, at: now, into: &outgoing)
        }
        settle(at: now, into: &outbox)
    }

    /// Asks a request's stage to end its order early.
    public mutating func halt(_ id: RequestID, at now: Instant, into outbox: inout Outbox) {
        for lane in verifier.replicas(of: id) { pipelines.client.halt(lane, into: &outgoing) }
        settle(at: now, into: &outbox)
    }
}
