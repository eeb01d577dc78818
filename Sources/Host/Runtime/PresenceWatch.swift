import Glibc
import Identity
import JSON
import Mailboxes
import MeshNode
import Networking
public import Platform
import Presence
import Primitives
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
    ///   - tell: Called with every change of presence, on the idle detection thread.
    public init(
        settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard,
        tell: @escaping @Sendable (PresenceChange) -> Void
    ) throws(SystemError) {
        let shared = try Shared(settings: settings, directory: directory, board: board)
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
            settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard
        ) throws(SystemError) {
            bell = try Doorbell.open()
            monitor = Mutex(
                try PresenceMonitor(
                    settings: settings, directory: directory, board: board, bell: bell))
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
}

/// The idle detection thread's state: the sensors, the owner's policy, the daily traffic counter
/// and the control socket.
struct PresenceMonitor: ~Copyable {
    private var sensors: PresenceSensors
    var core: PresenceCore
    var traffic: TrafficCounter
    private var socket: ControlSocket
    private let board: CounterBoard
    private let directory: DataDirectory?
    private var energy: EnergySensor

    init(
        settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard, bell: Doorbell
    ) throws(SystemError) {
        self.board = board
        sensors = PresenceSensors(settings: settings, directory: directory)
        energy = EnergySensor(
            watts: settings.watts, threadCount: settings.threadCount, root: settings.root)
        core = PresenceCore(policy: settings.policy, at: SystemClock.now())
        traffic = TrafficCounter(directory: directory, at: .now())
        self.directory = directory
        socket = try ControlSocket(in: directory, group: settings.group, bell: bell)
    }

    /// Reads the idle sensors, and returns any change in the node's presence or in whether it
    /// should conserve bandwidth.
    mutating func update(trafficByteCount: UInt64) -> [PresenceChange] {
        let (now, wall) = (SystemClock.now(), WallTime.now())
        traffic.count(trafficByteCount, at: wall)
        energy.read(positions: board.positions, at: now)
        board.energyUse = energy.use
        let signals = sensors.read(
            at: now, wall: wall, trafficByteCount: traffic.todayByteCount)
        let wasSpared = core.isLineSpared
        let isVerdictNew = core.observe(signals, at: now)
        var changes: [PresenceChange] = isVerdictNew ? [.verdict(core.presence)] : []
        if core.isLineSpared != wasSpared { changes.append(.line(isSpared: core.isLineSpared)) }
        return changes
    }

    /// Serves the node's control socket until the idle sensors are next due to be read, or a line
    /// arrives.
    mutating func wait(isWorking: Bool) {
        let now = SystemClock.now()
        let pace =
            isWorking
            ? RuntimeSettings.presenceLookInterval : RuntimeSettings.presenceLookIntervalAtRest
        let deadline = min(now + pace, core.nextDeadline)
        socket.wait(until: deadline) { line in
            switch ControlRequest(String(decoding: line, as: UTF8.self)) {
            case .presence:
                var report = PresenceReport(core, sensors, at: SystemClock.now())
                report.add(board.reach)
                report.add(ledgerProblem: board.ledgerProblem)
                if board.isCutOff { report.signals.append(PresenceReport.cutOffSignal) }
                return report.json
            case .counters:
                let modules = board.modules
                return CounterText.json(
                    modules.isEmpty
                        ? [] : modules + [ModuleCounters(EnergyCounters.module, energy.counters)]
                )
            case .look: return "{}"
            case .pause(let end): return Self.answer { try directory?.pause(until: end) }
            case .resume: return Self.answer { try directory?.resume() }
            case nil:
                SignalLine.read(line, into: &sensors.vehicle)
                return nil
            }
        }
    }

    /// Runs a command from the control socket, and returns the reply: `{}`, or a JSON object with
    /// the error.
    private static func answer(_ body: () throws -> Void) -> String {
        do { try body() } catch { return "{\"error\":\(JSONText.quoted("\(error)"))}" }
        return "{}"
    }
}

/// Counts the bytes sent and received per local day, across restarts.
struct TrafficCounter {
    private let directory: DataDirectory?
    private var day: Int
    /// The bytes that the node sent and received today before this process started. It is 0 after
    /// midnight.
    private var base: UInt64
    /// The bytes that this process had sent and received at the last midnight.
    private var totalAtMidnight: UInt64 = 0
    private var total: UInt64 = 0
    private var savedByteCount: UInt64
    private var nextSaveSeconds: UInt64

    init(directory: DataDirectory?, at wall: WallTime) {
        self.directory = directory
        day = wall.day
        base = directory?.traffic(onDay: wall.day) ?? 0
        savedByteCount = base
        nextSaveSeconds = wall.seconds + RuntimeSettings.trafficKeepSeconds
    }

    var todayByteCount: UInt64 { base + (total - totalAtMidnight) }

    /// Updates today's traffic count from the number of bytes that this process has sent and
    /// received since it started.
    mutating func count(_ total: UInt64, at wall: WallTime) {
        self.total = max(self.total, total)
        if wall.day != day {
            day = wall.day
            base = 0
            totalAtMidnight = self.total
        }
        if wall.seconds >= nextSaveSeconds { save(at: wall) }
    }

    /// Saves today's traffic count in the data directory if it has changed.
    mutating func save(at wall: WallTime) {
        nextSaveSeconds = wall.seconds + RuntimeSettings.trafficKeepSeconds
        guard let directory, todayByteCount != savedByteCount else { return }
        savedByteCount = todayByteCount
        // If the disk is full, the count goes on in memory.
        try? directory.keep(traffic: todayByteCount, onDay: day)
    }
}

/// What `bored presence` shows; the running node sends it as one line of JSON.
public struct PresenceReport: Hashable, Sendable {
    /// One condition of the owner's idle policy and its current result, in the text form that
    /// `bored presence` shows.
    public struct Reason: Hashable, Sendable {
        public var name: String
        public var outcome: String
        public var demand: String
        public var remedy: String
    }

    /// `idle`, or the reason the machine is not idle.
    public var presence: String
    /// How many seconds ago the node's presence last changed, for example from idle to in use.
    public var seconds: Int
    public var signals: [SignalReading]
    public var reasons: [Reason]

    init(_ core: PresenceCore, _ sensors: borrowing PresenceSensors, at now: Instant) {
        presence = core.presence.word
        seconds = Int(now.since(core.since).milliseconds / 1_000)
        signals = sensors.readings
        reasons = core.judgements(at: now).map { judgement in
            Reason(
                name: judgement.reason.word, outcome: judgement.outcome.rawValue,
                demand: judgement.demand, remedy: judgement.remedy)
        }
    }

    /// The label under which `bored presence` shows whether the node is reachable from the
    /// internet.
    public static let reachSignal = "calls from outside"

    /// The line that `bored presence` shows while none of the node's bootstrap peers on the
    /// internet responds.
    public static let cutOffSignal = SignalReading(
        name: "bootstrap peers", value: "no response", source: "peers")

    /// Adds the node's reachability from the internet to the `bored presence` report. It is only
    /// informational, and never suspends the node.
    mutating func add(_ reach: Reach?) {
        guard let reach, let sentence = reach.sentence else { return }
        let text = [sentence, reach.remedy].compactMap { $0 }.joined(separator: ". ")
        signals.append(SignalReading(name: Self.reachSignal, value: text, source: "peers"))
    }

    /// Determines whether this machine is idle by reading its sensors, without a running node. It
    /// takes a second, because CPU load is measured over one.
    public static func measure(_ settings: PresenceSettings, _ directory: DataDirectory)
        -> PresenceReport
    {
        var sensors = PresenceSensors(settings: settings, directory: directory)
        var policy = settings.policy
        // Let a single load measurement decide.
        policy.loadPatience = .zero
        var core = PresenceCore(policy: policy, at: SystemClock.now())
        let end = SystemClock.now() + .milliseconds(1_100)
        while true {
            let (now, wall) = (SystemClock.now(), WallTime.now())
            let signals = sensors.read(
                at: now, wall: wall, trafficByteCount: directory.traffic(onDay: wall.day))
            _ = core.observe(signals, at: now)
            if now >= end { return PresenceReport(core, sensors, at: now) }
            usleep(100_000)
        }
    }

    public var json: String {
        let signals = signals.map { signal in
            Self.object([
                ("name", signal.name), ("value", signal.value), ("source", signal.source),
            ])
        }
        let reasons = reasons.map { reason in
            Self.object([
                ("name", reason.name), ("outcome", reason.outcome), ("demand", reason.demand),
                ("remedy", reason.remedy),
            ])
        }
        return "{\"presence\":\(JSONText.quoted(presence)),\"seconds\":\(seconds),"
            + "\"signals\":[\(signals.joined(separator: ","))],"
            + "\"reasons\":[\(reasons.joined(separator: ","))]}"
    }

    private static func object(_ members: [(String, String)]) -> String {
        "{"
            + members.map { JSONText.quoted($0.0) + ":" + JSONText.quoted($0.1) }
            .joined(separator: ",") + "}"
    }

    /// Parses the line of JSON in which a node reports whether its computer is idle. Fails if it is
    /// malformed.
    init?(json bytes: [UInt8]) {
        guard let value = try? JSONValue(parsing: bytes),
            let presence = value["presence"]?.string, let seconds = value["seconds"]?.integer,
            let signals = value["signals"]?.array, let reasons = value["reasons"]?.array
        else { return nil }
        self.presence = presence
        self.seconds = seconds
        func text(_ value: JSONValue, _ name: String) -> String { value[name]?.string ?? "" }
        self.signals = signals.map { signal in
            SignalReading(
                name: text(signal, "name"), value: text(signal, "value"),
                source: text(signal, "source"))
        }
        self.reasons = reasons.map { reason in
            Reason(
                name: text(reason, "name"), outcome: text(reason, "outcome"),
                demand: text(reason, "demand"), remedy: text(reason, "remedy"))
        }
    }
}
