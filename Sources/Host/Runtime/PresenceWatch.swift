import Mailboxes
import Networking
public import Platform
import Presence
public import Primitives
public import Sensors
public import Store
import Synchronization
public import Wire

/// The idle detection thread. It reads the sensors, serves the control socket, and reports changes
/// in presence.
///
/// It has its own thread, so that a busy event loop cannot delay it and a slow driver in `/sys`
/// cannot delay the loop.
public final class PresenceWatch: Sendable {
    private let shared: Shared
    private let thread: PlainThread
    /// Whether the computer is idle and its connection metered at startup, as read before the idle
    /// detection thread started.
    public let first: [PresenceChange]

    /// Reads the idle sensors once and starts the idle detection thread.
    ///
    /// - Parameters:
    ///   - directory: Holds the pause file, the day's traffic count and the control socket.
    ///   - board: The event loop's counters, for `bored counters`.
    ///   - pairing: Takes the offers of `bored invite`.
    ///   - tell: Called with every change of presence, on the idle detection thread.
    public init(
        settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard,
        pairing: PairingDesk = PairingDesk(), tell: @escaping @Sendable (PresenceChange) -> Void
    ) throws(SystemError) {
        let shared = try Shared(
            settings: settings, directory: directory, board: board, pairing: pairing)
        self.shared = shared
        first = shared.update(trafficByteCount: 0)
        thread = try PlainThread(name: "bored-presence") { shared.serve(tell) }
    }

    /// Tells the idle detection thread the node's traffic so far, and whether it is working for
    /// others. While it is, the sensors are read more often.
    public func note(isWorking: Bool, trafficByteCount: UInt64) {
        shared.isWorking.store(isWorking, ordering: .relaxed)
        shared.trafficByteCount.store(trafficByteCount, ordering: .relaxed)
    }

    /// Makes idle detection apply the hours and the daily traffic limit of a fleet's policy.
    func apply(_ limits: FleetLimits) {
        shared.fleetLimits.withLock { $0 = limits }
        shared.bell.ring()
    }

    /// Makes idle detection read its sensors and the pause file now.
    func wake() { shared.bell.ring() }

    /// The bytes that the node has sent and received today, as of the last time that the idle
    /// sensors were read.
    public var todayByteCount: UInt64 { shared.todayByteCount.load(ordering: .relaxed) }

    /// The number to add to the socket's own byte count to get the node's traffic today. It changes
    /// only at midnight.
    public var trafficOffset: Int { shared.trafficOffset.load(ordering: .relaxed) }

    /// Ends the idle detection thread and saves the day's traffic count. Call this at most once.
    public func finish() {
        shared.isEnding.store(true, ordering: .releasing)
        shared.bell.ring()
        thread.join()
    }

    /// The idle detection thread's state, and the values that other threads exchange with it
    /// without blocking.
    private final class Shared: Sendable {
        let isWorking = Atomic(false)
        let trafficByteCount = Atomic<UInt64>(0)
        let trafficOffset = Atomic(0)
        let todayByteCount = Atomic<UInt64>(0)
        let isEnding = Atomic(false)
        let fleetLimits = Mutex(FleetLimits())
        let bell: Doorbell
        /// The sensors and idle policy, which only the idle detection thread uses. The lock is
        /// there to satisfy the compiler.
        private let monitor: Mutex<PresenceMonitor>

        init(
            settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard,
            pairing: PairingDesk
        ) throws(SystemError) {
            bell = try Doorbell.open()
            monitor = Mutex(
                try PresenceMonitor(
                    settings: settings, directory: directory, board: board, pairing: pairing,
                    bell: bell))
        }

        func update(trafficByteCount: UInt64) -> [PresenceChange] {
            monitor.withLock { update(&$0, trafficByteCount) }
        }

        private func update(_ monitor: inout PresenceMonitor, _ counted: UInt64) -> [PresenceChange]
        {
            monitor.core.policy.fleet = fleetLimits.withLock { $0 }
            let changes = monitor.update(trafficByteCount: counted)
            let today = monitor.traffic.todayByteCount
            todayByteCount.store(today, ordering: .relaxed)
            trafficOffset.store(Int(clamping: today) - Int(clamping: counted), ordering: .relaxed)
            return changes
        }

        func serve(_ tell: (PresenceChange) -> Void) {
            monitor.withLock { monitor in
                while !isEnding.load(ordering: .acquiring) {
                    monitor.wait(isWorking: isWorking.load(ordering: .relaxed))
                    update(&monitor, trafficByteCount.load(ordering: .relaxed)).forEach(tell)
                }
                monitor.traffic.save(at: .now())
            }
        }
    }
}

/// A change in presence, or in whether to conserve bandwidth, that is reported to the node.
public enum PresenceChange: Hashable, Sendable {
    case verdict(Presence)
    case line(isSpared: Bool)
    case starved(Bool)
    /// The host of the node's virtual machine reports another address, or none.
    case hostMoved(PeerAddress?)
    /// The owner has asked to erase the prompts on this computer.
    case cacheErased
}
