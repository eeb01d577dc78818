public import Pipelines
public import Primitives
internal import Trust

/// The driver's interface for having a request's only stage generate tokens by itself.
extension Node {
    /// Whether a request's stage may be given an order now.
    public func acceptsOrder(_ id: RequestID) -> Bool {
        router.contains(id) && !verifier.isChecking(id) && pipelines.client.acceptsOrder(id)
            && pipelines.client.chain(of: id).allSatisfy { permits(.takeOrders, by: $0.node) }
    }

    /// Whether a peer is on this computer or its local network.
    public func isNearby(_ peer: NodeID) -> Bool { relation(to: peer).isNearby }

    /// Sends an order that `acceptsOrder` allows. `generated` events follow until one is the last,
    /// or until the request is rewound.
    public mutating func place(
        _ order: GenerationOrder, vocabularySize: Int, at now: Instant, into outbox: inout Outbox
    ) {
        pipelines.client.place(order, vocabularySize: vocabularySize, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Asks a request's stage to end its order early.
    public mutating func halt(_ id: RequestID, at now: Instant, into outbox: inout Outbox) {
        pipelines.client.halt(id, into: &outgoing)
        settle(at: now, into: &outbox)
    }
}
