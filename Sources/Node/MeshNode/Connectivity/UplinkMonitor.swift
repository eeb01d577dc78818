internal import Identity
internal import Primitives
internal import Sessions
internal import Wire

/// Decides when a node measures its uplink, and when a measurement is worth a new record.
///
/// Sessions measure whatever they send. A holder that has sent little uploads a probe, so that
/// entries know its rate before its first long prompt.
struct UplinkMonitor: Sendable {
    /// What the node's record says.
    private(set) var claim: UplinkClaim?
    private var claimedAt: Instant?
    private var probedAt: Instant?
    private var probeInterval = NodeSettings.uplinkProbeInterval
    private var peakRate = 0
    /// All bytes sent so far, and when they last rose faster than they do at rest.
    private var sentByteCount: UInt64 = 0
    private var busyAt: Instant?

    /// A rate far below the peak was probably measured beside the owner's own traffic. Entries then
    /// avoid the node, so nothing but a probe would ever correct it.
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

    /// - Returns: whether the claim has changed.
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
}

extension Node {
    /// Probes the uplink if that is due, and puts what sessions have measured into the record.
    mutating func tendUplink(at now: Instant) {
        guard !isTransient, !isLeaving, catalog.hasLoadedLayers else { return }
        if uplink.wantsProbe(at: now), !record.isMetered, presence == .idle, stageCount == 0,
            let peer = probeReceiver()
        {
            uplink.probed(at: now)
            sessions.forgetUplink()
            // Random, because sessions compress bulk data.
            var noise = SeededRandom(seed: now.nanoseconds)
            var writer = ByteWriter(reserving: NodeSettings.uplinkProbeByteCount)
            writer.write(MessageKind.uplinkProbe.rawValue)
            while writer.count < NodeSettings.uplinkProbeByteCount { writer.write(noise.next()) }
            return outgoing.send(writer.bytes, to: peer, priority: .bulk)
        }
        uplink.noteTraffic(sentByteCount: sessions.counters.bytesSent, at: now)
        let (rate, loss) = (sessions.uplinkRate, sessions.uplinkLossPerMillion)
        if uplink.update(rate: rate, lossPerMillion: loss, at: now) {
            changeRecord(addresses: record.addresses, at: now)
        }
    }

    /// The nearest unmetered peer beyond the local network, and preferably on the internet.
    private func probeReceiver() -> NodeID? {
        sessions.establishedPeers.compactMap { peer -> (Int, Interval, NodeID)? in
            guard let other = sessions.record(of: peer), other.isLinkAware, !other.isMetered,
                !other.isTransient, let address = sessions.directAddress(of: peer),
                !address.isLoopback, let roundTrip = sessions.minimumRoundTrip(to: peer),
                roundTrip >= .wideAreaRoundTrip
            else { return nil }
            return (address.isPrivate ? 1 : 0, roundTrip, peer)
        }.min { $0 < $1 }?.2
    }
}
