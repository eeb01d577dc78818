import JSON
import Mailboxes
import MeshNode
import Networking
import Platform
import Presence
import Primitives
import Sensors
import Store
import Wire

/// The idle detection thread's state: the sensors, the owner's policy, the daily traffic counter
/// and the control socket.
struct PresenceMonitor: ~Copyable {
    private var sensors: PresenceSensors
    var core: PresenceCore
    var traffic: TrafficCounter
    private var socket: ControlSocket
    private let board: CounterBoard
    private let pairing: PairingDesk
    private let directory: DataDirectory?
    private var energy: EnergySensor
    /// Whether the node has yet to be told that its owner has erased the cache.
    private var hasErased = false
    private let changeSwarm: @Sendable (String) throws -> Void
    private let serverFaults: @Sendable () -> String

    init(
        settings: PresenceSettings, directory: DataDirectory?, board: CounterBoard,
        pairing: PairingDesk, bell: Doorbell
    ) throws(SystemError) {
        (self.board, self.pairing) = (board, pairing)
        (changeSwarm, serverFaults) = (settings.changeSwarm, settings.serverFaults)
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
        let hostAddress = sensors.host.address
        let signals = sensors.read(
            at: now, wall: wall, trafficByteCount: traffic.todayByteCount,
            pause: directory?.pause(at: wall.seconds))
        let (wasSpared, wasStarved) = (core.isLineSpared, core.isStarved)
        let isVerdictNew = core.observe(signals, at: now)
        var changes: [PresenceChange] = isVerdictNew ? [.verdict(core.presence)] : []
        if core.isLineSpared != wasSpared { changes.append(.line(isSpared: core.isLineSpared)) }
        if core.isStarved != wasStarved { changes.append(.starved(core.isStarved)) }
        if sensors.host.address != hostAddress { changes.append(.hostMoved(sensors.host.address)) }
        if exchange(&hasErased, with: false) { changes.append(.cacheErased) }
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
                if board.wasDialedLocally { report.signals.append(PresenceReport.dialedSignal) }
                if let usage = board.diskCache?.sentence {
                    report.signals.append(
                        SignalReading(
                            name: PresenceReport.cacheSignal, value: usage, source: "disk"))
                }
                report.add(backlogTaskCount: board.backlogTaskCount)
                if let group = board.group {
                    report.signals.append(
                        SignalReading(
                            name: PresenceReport.groupSignal, value: group, source: "peers"))
                }
                return report.json
            case .counters:
                return CounterText.json(
                    board.modules(with: energy.counters, pairing: pairing.counters))
            case .pairing(let request):
                do { return Self.object("pairing", try pairing.answer(request)) } catch {
                    return Self.object("error", "\(error)")
                }
            case .serverFaults: return serverFaults()
            case .look: return "{}"
            case .eraseCache:
                hasErased = true
                do { try directory.map { DiskCache(in: $0) }?.eraseWithKey() } catch {
                    return Self.object("error", "\(error)")
                }
                return Self.object("erased", "all")
            case .pause(let end): return Self.answer { try directory?.pause(until: end) }
            case .resume: return Self.answer { try directory?.resume() }
            case .changeSwarm(let line): return Self.answer { try changeSwarm(line) }
            case nil:
                SignalLine.read(line, into: &sensors.vehicle)
                return nil
            }
        }
    }

    /// Runs a command from the control socket, and returns the reply: `{}`, or a JSON object with
    /// the error.
    private static func answer(_ body: () throws -> Void) -> String {
        do { try body() } catch { return object("error", "\(error)") }
        return "{}"
    }

    private static func object(_ key: String, _ text: String) -> String {
        "{\"\(key)\":\(JSONText.quoted(text))}"
    }
}

extension PresenceSensors {
    /// Creates the sensors of a node that keeps its pause and traffic count in `directory`.
    init(settings: PresenceSettings, directory: DataDirectory?) {
        self = PresenceSensors(
            settings: settings, pauseFile: directory?.file("pause"),
            trafficFile: directory?.trafficPath)
    }
}
