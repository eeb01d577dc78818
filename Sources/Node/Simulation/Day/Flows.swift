internal import Identity
internal import MeshNode
internal import Primitives
internal import Sessions

/// Charges activations and KV caches at their real size, while their datagrams carry a few bytes.
///
/// A flow waits for earlier ones on the sender's uplink, the receiver's downlink and any relay. It
/// delays no datagram, as congestion control keeps queues short.
struct Flows {
    /// Headers and acknowledgments, in percent.
    private static let wirePercent = 110

    private var uplinkFreeAt: [Instant]
    private var downlinkFreeAt: [Instant]
    private var relayFreeAt: [Instant]
    private(set) var byteCounts: [Int]

    init(nodeCount: Int, relayCount: Int) {
        uplinkFreeAt = Array(repeating: .origin, count: nodeCount)
        downlinkFreeAt = uplinkFreeAt
        relayFreeAt = Array(repeating: .origin, count: max(1, relayCount))
        byteCounts = Array(repeating: 0, count: nodeCount)
    }

    /// Returns how long it takes until the last byte has arrived.
    mutating func send(_ payload: Int, from source: Int, to target: Int, in world: World)
        -> Interval
    {
        let (sender, receiver, now) = (world.nodes[source], world.nodes[target], world.now)
        guard payload > 0, let up = sender.link?.up, let down = receiver.link?.down else {
            return .zero
        }
        let count = payload * Self.wirePercent / 100
        byteCounts[source] += count
        byteCounts[target] += count
        var end = now
        func occupy(_ freeAt: inout Instant, for time: Interval) {
            freeAt = max(freeAt, now) + time
            end = max(end, freeAt)
        }
        occupy(&uplinkFreeAt[source], for: .sending(count, at: up.bytesPerSecond))
        occupy(&downlinkFreeAt[target], for: .sending(count, at: down.bytesPerSecond))
        if sender.machine?.isRelayed(receiver.keys.id) == true {
            let relay = target % relayFreeAt.count
            occupy(&relayFreeAt[relay], for: SessionSettings.relayBytePace.interval * count)
            let packetCount = count / Limits.datagramByteCount
            end = max(end, now + SessionSettings.relayPace.interval * packetCount)
        }
        return end.since(now)
    }
}
