internal import Primitives

/// Tracks a request's wait for stages that have gone silent.
///
/// A replacement needs all activations so far, which takes as long as the prompt did. Nothing is
/// therefore replaced while this node hears from no peer at all, since its own link is probably
/// down.
struct Outage: Sendable {
    /// The earliest time at which a request may fail while it waits for a stage that has gone
    /// silent.
    private(set) var until = Instant.origin
    private var offlineSince: Instant?
    private var reconnectUntil = Instant.origin

    var isOffline: Bool { offlineSince != nil }

    mutating func begin(patience: Interval, at now: Instant) {
        if until == .origin { until = now + patience }
    }

    mutating func postpone(by time: Interval) {
        if until != .origin { until = until + time }
    }

    /// Returns whether replacing a request's silent stages must wait, because this node's own
    /// connection seems to be down or has only just come back.
    ///
    /// - Parameters:
    ///   - silentSince: When the first stage that is still silent was probed.
    ///   - heardAt: When the last packet from any peer arrived.
    mutating func assess(silentSince: Instant?, heardAt: Instant, at now: Instant) -> Bool {
        guard let silentSince else {
            offlineSince = nil
            return false
        }
        if heardAt < silentSince {
            offlineSince = offlineSince ?? now
            return true
        }
        if let since = offlineSince.take(), now.since(since) >= NodeSettings.offlineTime {
            reconnectUntil = now + NodeSettings.reconnectTime
        }
        return now < reconnectUntil
    }
}
