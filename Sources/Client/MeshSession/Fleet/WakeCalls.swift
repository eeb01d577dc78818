import Circle
public import MeshNode
import Networking
public import Primitives

/// Sends magic packets to sleeping computers, at one rate however many requests wait for them.
public struct WakeCalls: Sendable {
    /// A packet may be lost, or arrive while the computer is still going to sleep.
    private static let interval = Interval.seconds(5)
    /// Enough for a computer to come back from hibernation.
    private static let wakeTime = Interval.seconds(90)

    private var calledAt = OrderedTable<NodeID, Instant>()

    public init() {}

    /// How long a request waits for computers to wake. An owner's own timeout takes precedence.
    public static func patience(of node: borrowing Node, timeout: Interval) -> Interval {
        node.settings.outagePatience > .zero ? wakeTime : timeout
    }

    /// Whether some computer may be waking up, so that its return should be watched for.
    public func isCalling(at now: Instant) -> Bool {
        calledAt.values.contains { now < $0 + Self.interval * 2 }
    }

    public mutating func call(_ sleepers: Sleepers, at now: Instant) {
        calledAt.removeAll { _, time in time + Self.interval <= now }
        for computer in sleepers.computers where !calledAt.contains(computer.node) {
            guard let target = computer.wakeTarget else { continue }
            calledAt[computer.node] = now
            WakeOnLAN.wake(target.macAddress, at: target.host)
        }
    }
}
