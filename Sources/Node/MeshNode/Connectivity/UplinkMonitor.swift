internal import Identity
package import Primitives
internal import Wire

/// Decides when a node measures its upload rate, and when a measurement is worth publishing in a
/// new node record.
///
/// Sessions measure whatever they send. A holder that has sent little uploads a probe, so that
/// entries know its rate before its first long prompt.
package struct UplinkMonitor: Sendable {
    /// The upload rate and packet loss that the node currently publishes in its record.
    private(set) var claim: UplinkClaim?
    private var claimedAt: Instant?
    private var probedAt: Instant?
    private var probeInterval = NodeSettings.uplinkProbeInterval
    private var peakRate = 0
    /// The bytes that the node has sent so far. `busyAt` is when it last sent more than background
    /// traffic.
    private var sentByteCount: UInt64 = 0
    private var busyAt: Instant?

    /// Whether the node should upload a probe to measure its uplink: once at first, and again if
    /// its published rate is far below its peak. Such a rate was probably measured beside the
    /// owner's own traffic. Entries then avoid the node, so nothing but a probe would ever correct
    /// it.
    func wantsProbe(at now: Instant) -> Bool {
        probedAt.map { now.since($0) >= probeInterval && isDoubtful } ?? true
    }

    private var isDoubtful: Bool { claim.map { 2 * $0.bytesPerSecond < peakRate } ?? false }

    mutating func probed(at now: Instant) {
        // A link that has really become slower is probed ever less often.
        if probedAt != nil { probeInterval = min(probeInterval * 4, .minutes(24 * 60)) }
        probedAt = now
    }

    mutating func noteTraffic(sentByteCount total: UInt64, at now: Instant) {
        if total - exchange(&sentByteCount, with: total) >= NodeSettings.uplinkBusyByteCount {
            busyAt = now
        }
    }

    /// Adopts a new measurement of the node's upload rate and packet loss if it differs enough from
    /// the published one. Returns whether the node's record must change.
    mutating func update(rate: Int?, lossPerMillion loss: Int?, at now: Instant) -> Bool {
        guard let rate, claimedAt.map({ now.since($0) >= NodeSettings.uplinkClaimInterval }) ?? true
        else { return false }
        // The few packets of a node at rest measure little, and a new record wakes its neighbours.
        guard let busyAt, now.since(busyAt) < NodeSettings.uplinkClaimInterval * 2 else {
            return false
        }
        if let claim {
            let isSameRate = abs(rate - claim.bytesPerSecond) * 3 < claim.bytesPerSecond
            let known = claim.lossPerMillion
            let isSameLoss = loss.map { loss in
                known.map { abs(loss - $0) < 5_000 + $0 / 2 } ?? false
            }
            if isSameRate, isSameLoss ?? true { return false }
        }
        claim = UplinkClaim(bytesPerSecond: rate, lossPerMillion: loss)
        claimedAt = now
        peakRate = max(peakRate, rate)
        if !isDoubtful { probeInterval = NodeSettings.uplinkProbeInterval }
        return true
    }

    /// Chooses the peer to which an uplink probe is sent: the nearest unmetered node beyond the
    /// local network, and preferably on the internet.
    package static func probeReceiver(among peers: [DirectPeer]) -> NodeID? {
        peers.compactMap { peer -> (Int, Interval, NodeID)? in
            guard peer.record.isLinkAware, !peer.record.isMetered, !peer.record.isTransient,
                !peer.address.isLoopback, let roundTrip = peer.minimumRoundTrip,
                roundTrip >= .wideAreaRoundTrip
            else { return nil }
            return (peer.address.isPrivate ? 1 : 0, roundTrip, peer.id)
        }.min { $0 < $1 }?.2
    }

    /// The message that a node uploads to measure its uplink. It is random, because sessions
    /// compress bulk data.
    static func probe(seed: UInt64) -> [UInt8] {
        var noise = SeededRandom(seed: seed)
        var writer = ByteWriter(reserving: NodeSettings.uplinkProbeByteCount)
        writer.write(MessageKind.uplinkProbe.rawValue)
        while writer.count < NodeSettings.uplinkProbeByteCount { writer.write(noise.next()) }
        return writer.bytes
    }
}
