internal import Placement
public import Primitives

extension Node {
    /// Replaces the time per layer and token that was measured when a model's layers were loaded.
    /// The node gossips every change, so the driver should report only large ones.
    public mutating func setLayerTime(
        microseconds: Int, of model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        guard catalog[model]?.loaded != nil else { return }
        catalog.setLayerTime(microseconds: microseconds, of: model)
        placement.setLayerTime(microseconds: microseconds, of: model)
        stateChanged = true
        settle(at: now, into: &outbox)
    }
}
