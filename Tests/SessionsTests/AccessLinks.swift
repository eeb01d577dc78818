import Foundation
import Identity
import Primitives
import Sessions
import TestNetwork

/// A home or mobile access link. A path crosses the sender's uplink and the receiver's downlink.
struct AccessLink: CustomStringConvertible {
    var description: String
    var upKilobits: Int
    var roundTrip: Interval
    var lossPerMillion = 0
    var lossBurstLength = 1
    var jitter = Interval.zero
    var queue = Interval.milliseconds(250)

    static let cable = AccessLink(description: "cable", upKilobits: 20_000, roundTrip: ms(40))
    static let dsl = AccessLink(
        description: "DSL", upKilobits: 3_000, roundTrip: ms(48), queue: ms(400))
    static let wifi = AccessLink(
        description: "Wi-Fi", upKilobits: 20_000, roundTrip: ms(40), lossPerMillion: 5_000)
    static let mobile = AccessLink(
        description: "mobile", upKilobits: 10_000, roundTrip: ms(100), lossPerMillion: 10_000)
    static let lossy = AccessLink(
        description: "2 % loss", upKilobits: 20_000, roundTrip: ms(100), lossPerMillion: 20_000)
    static let cellEdge = AccessLink(
        description: "jitter and loss bursts", upKilobits: 5_000, roundTrip: ms(80),
        lossPerMillion: 10_000, lossBurstLength: 3, jitter: ms(20))
    static let satellite = AccessLink(
        description: "satellite", upKilobits: 3_000, roundTrip: ms(600), queue: ms(1_000))

    /// The most message bytes per second: a full datagram is 1,228 bytes on the link.
    var goodput: Int { upKilobits * 125 * 1_140 / 1_228 }
}

func ms(_ count: Int) -> Interval { .milliseconds(count) }

/// A sender that keeps one session busy, and counts what arrives.
final class Upload {
    private(set) var deliveredByteCount = 0
    private var sentByteCount = 0
    var isRunning = true

    init(from sender: Node, to receiver: Node, _ priority: Priority, in network: SessionNetwork) {
        let message = network.noise(32_768)
        network.every(ms(2)) { [self, unowned network] in
            deliveredByteCount += receiver.messages.reduce(0) { $0 + $1.bytes.count }
            receiver.messages = []
            while isRunning, sentByteCount - deliveredByteCount < 2 << 20,
                network.send(message, from: sender, to: receiver, priority) == .accepted
            {
                sentByteCount += message.count
            }
        }
    }
}

/// The owner's TCP upload through a node's uplink: CUBIC's window (RFC 9438), without slow start.
final class CubicUpload {
    private(set) var deliveredByteCount = 0
    private var window = 10.0
    private var renoWindow = 10.0
    private var peak = 10.0
    private var reducedAt: Instant
    private var inFlight = 0
    private var random = SeededRandom(seed: 1)
    private let lossPerMillion: Int
    private let node: Node
    private unowned let network: SessionNetwork

    init(at node: Node, lossPerMillion: Int = 0, in network: SessionNetwork) {
        self.lossPerMillion = lossPerMillion
        (self.node, self.network, reducedAt) = (node, network, network.now)
        send()
    }

    private func send() {
        while Double(inFlight + 1) <= window {
            inFlight += 1
            let (sentAt, wait) = (network.now, node.uplink?.queueDelay(at: network.now) ?? .zero)
            let passedAt = node.uplink?.pass(1_472, at: sentAt, random: &network.random)
            let isLost = passedAt == nil || random.chance(perMillion: lossPerMillion)
            network.schedule(at: (passedAt ?? sentAt + wait) + network.link.latency * 2) { [self] in
                inFlight -= 1
                if isLost { reduce(sentAt: sentAt) } else { grow() }
                send()
            }
        }
    }

    private func grow() {
        deliveredByteCount += 1_448
        let time = network.now.since(reducedAt).seconds - cbrt(peak * 0.3 / 0.4)
        renoWindow += 0.53 / window
        let target = min(max(0.4 * time * time * time + peak, window), 1.5 * window)
        window = max(window + (target - window) / window, renoWindow)
    }

    private func reduce(sentAt: Instant) {
        guard sentAt > reducedAt else { return }
        (peak, reducedAt) = (window, network.now)
        window = max(2, window * 0.7)
        renoWindow = window
    }
}

extension SessionNetwork {
    /// A sender behind an access link, with sessions to receivers on fast links.
    func home(behind access: AccessLink, receiverCount: Int = 1, flags: RecordFlags = [.linkAware])
        -> (sender: Node, receivers: [Node])
    {
        link.latency = access.roundTrip / 2
        let sender = add(1)
        let receivers = (0..<receiverCount).map { add(UInt64($0 + 2), flags: flags) }
        sender.uplink = SimulatedBottleneck(
            kilobitsPerSecond: access.upKilobits, queue: access.queue, jitter: access.jitter,
            lossPerMillion: access.lossPerMillion, lossBurstLength: access.lossBurstLength)
        for receiver in receivers { connect(sender, to: receiver) }
        run(for: .seconds(4))
        return (sender, receivers)
    }

    func every(_ interval: Interval, _ action: @escaping () -> Void) {
        action()
        schedule(after: interval) { [unowned self] in every(interval, action) }
    }

    /// Pauses a node for a fifth of the time, as other programs on a busy computer do.
    func preempt(_ node: Node, forUpTo longest: Interval) {
        schedule(after: random.interval(.zero, longest * 4)) { [unowned self] in
            pause(node)
            schedule(after: random.interval(.zero, longest)) { [unowned self] in
                resume(node)
                preempt(node, forUpTo: longest)
            }
        }
    }

    /// Runs for a while, and returns how long other traffic would have waited at a node's uplink,
    /// sampled every 5 ms, in ascending order.
    func queueDelays(at node: Node, for time: Interval) -> [Interval] {
        (0..<time.milliseconds / 5).map { _ in
            run(for: ms(5))
            return node.uplink?.queueDelay(at: now) ?? .zero
        }.sorted()
    }
}
