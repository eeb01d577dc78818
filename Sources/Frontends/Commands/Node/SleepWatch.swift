import Circle
import MeshNode
import Networking
import Platform
import Primitives
import Runtime
import Sensors
import Store

/// Keeps a node's computer awake while it works for the user's computers, and tells the fleet how
/// to wake it, if the owner allows that.
struct SleepWatch: ~Copyable {
    private static let lookInterval = Interval.seconds(1)
    private static let adapterInterval = Interval.seconds(10)

    private(set) var inhibitorWarning: Finding?
    private(set) var wakeWarning: Finding?
    private var inhibitor = SleepInhibitor()
    private let log: NodeLog
    private var hasWorked = false
    private var copiedByteCount: UInt64 = 0
    private var nextLook = Instant.origin
    private var nextAdapterLook: Instant

    init(_ settings: Settings, log: NodeLog) {
        self.log = log
        nextAdapterLook = settings.flag(.wakeOnLAN) ? .origin : .never
    }

    /// To be called after each turn of the loop, because a stage may last only for a few.
    mutating func advance(_ loop: inout NodeLoop) {
        let now = SystemClock.now()
        hasWorked = hasWorked || loop.node.isWorkingForCircle
        guard nextLook <= now else { return }
        nextLook = now + Self.lookInterval
        let copied = loop.node.fleetCopyByteCount
        let hasCopied = exchange(&copiedByteCount, with: copied) != copied
        inhibitor.update(isWorking: exchange(&hasWorked, with: false) || hasCopied, at: now)
        let warning = inhibitor.refusal.map {
            Finding(
                .sleep, .hint, "This computer may suspend while it works (\($0)).",
                "Install polkit and the rule 60-bored.rules, or turn off automatic suspend.")
        }
        if exchange(&inhibitorWarning, with: warning) != warning { write(warning) }
        guard nextAdapterLook <= now else { return }
        nextAdapterLook = now + Self.adapterInterval
        lookAtAdapter(&loop)
    }

    mutating func finish() { inhibitor.release() }

    private mutating func lookAtAdapter(_ loop: inout NodeLoop) {
        let adapter = WakeOnLAN.ownAdapter()
        // The kernel's setting is only a hint, so the fleet may try in any case.
        let target = adapter.map { WakeTarget(macAddress: $0.macAddress, host: $0.host) }
        loop.with { $0.setWakeTarget(target, at: $1, into: &$2) }
        let warning = Self.warning(about: adapter, isInFleet: loop.node.isInFleet)
        if exchange(&wakeWarning, with: warning) != warning { write(warning) }
    }

    private static func warning(about adapter: WakeOnLAN.Adapter?, isInFleet: Bool)
        -> Finding?
    {
        guard isInFleet else {
            return .init(
                .wakeOnLAN, .hint, "Only a fleet can wake this computer, and it is in none.",
                "Run bored invite or bored join.")
        }
        guard let adapter else {
            return .init(
                .wakeOnLAN, .hint, "This computer can't be woken, because it is on no IPv4 LAN.",
                "Connect it by Ethernet.")
        }
        guard adapter.isEnabled == false else { return nil }
        return .init(
            .wakeOnLAN, .hint, "The adapter \(adapter.name) is not set to wake this computer.",
            "Run sudo ethtool -s \(shellQuoted(adapter.name)) wol g, and enable Wake-on-LAN in the "
                + "firmware.")
    }

    private func write(_ warning: Finding?) {
        if let warning { log.write("warning", warning.text) }
    }
}
