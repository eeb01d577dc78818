import Engine
import Identity
import JSON
import MeshNode
import Networking
import Platform
public import Primitives
import Sensors
import Store
import Synchronization

/// A snapshot of the event loop's counters for the thread that serves the control socket.
public final class CounterBoard: Sendable {
    /// The most recent snapshot of a node's counters, and when the next one is due.
    private struct Latest {
        var node: NodeMetrics?
        var reach: Reach?
        var isCutOff = false
        var wasDialedLocally = false
        var group: String?
        var diskCache: DiskCache?
        var socket = DatagramSocket.Counters()
        var engine = EngineCounters()
        var next = Instant.origin
        var curated: CuratedCounters?
    }

    private let latest = Mutex(Latest())
    private let energy = Mutex(EnergyUse())
    private let ledger = Mutex<(any LedgerWriting)?>(nil)

    public init() {}

    /// Refreshes the snapshot of a node's counters that the control socket reports, at most once
    /// per `RuntimeSettings.metricsInterval`.
    func update(
        _ node: borrowing Node, _ socket: borrowing DatagramSocket, _ engine: StageEngine,
        at now: Instant
    ) {
        latest.withLock { latest in
            guard latest.next <= now else { return }
            latest = Latest(
                node: node.metrics, reach: node.record.reach, isCutOff: node.isCutOffFromInternet,
                wasDialedLocally: node.wasDialedLocally,
                group: node.groupSentence, diskCache: engine.disk, socket: socket.counters,
                engine: engine.counters,
                next: now + RuntimeSettings.metricsInterval)
            guard node.isCurated else { return }
            var curated = CuratedCounters()
            curated.requests = UInt64(node.acceptedStageCount)
            curated.tokens = latest.engine.rowsRun
            curated.trafficByteCount = socket.trafficByteCount
            latest.curated = curated
        }
    }

    /// How reachable the node is from the internet.
    var reach: Reach? { latest.withLock { $0.reach } }

    /// Whether no peer on the internet responds to the node.
    var isCutOff: Bool { latest.withLock { $0.isCutOff } }

    var wasDialedLocally: Bool { latest.withLock { $0.wasDialedLocally } }

    /// Whose matmuls the node shares, and why.
    var group: String? { latest.withLock { $0.group } }

    var backlogTaskCount: Int { latest.withLock { $0.node?.backlogTaskCount ?? 0 } }

    var diskCache: DiskCache? { latest.withLock { $0.diskCache } }

    /// The energy of the node's work, which the idle detection thread measures for the ledger.
    var energyUse: EnergyUse {
        get { energy.withLock { $0 } }
        set { energy.withLock { $0 = newValue } }
    }

    /// Why the node can't write its ledger, or nil if it can.
    var ledgerProblem: DataError? { ledger.withLock { $0?.problem } }

    func watch(_ writer: any LedgerWriting) { ledger.withLock { $0 = writer } }

    /// The number of tokens that the local layers have processed.
    var positions: UInt64 { latest.withLock { $0.engine.rowsRun } }

    /// The counters of the UDP socket, each protocol module and the inference engine. Empty before
    /// the event loop's first iteration.
    func modules(with energy: EnergyCounters, pairing: ModuleCounters) -> [ModuleCounters] {
        let latest = latest.withLock { $0 }
        guard let node = latest.node else { return [] }
        var curated = latest.curated
        curated?.busyMilliseconds = energy.busyMilliseconds
        curated?.millijoules = energy.millijoules
        let last = curated.map { [ModuleCounters(CuratedCounters.module, $0)] } ?? []
        return [ModuleCounters("socket", latest.socket), pairing] + node.modules
            + [
                ModuleCounters("engine", latest.engine),
                ModuleCounters(EnergyCounters.module, energy),
            ] + last
    }
}

/// Encodes and decodes counters as one line of JSON: `{"sessions":{"packetsReceived":12,...},...}`.
public enum CounterText {
    public static func json(_ modules: [ModuleCounters]) -> String {
        let members = modules.map { module in
            let counts = module.counts.map { "\(JSONText.quoted($0.name)):\($0.value)" }
            return "\(JSONText.quoted(module.name)):{\(counts.joined(separator: ","))}"
        }
        return "{\(members.joined(separator: ","))}"
    }

    /// Parses the line of JSON in which a node reports its counters, or returns nil if it is
    /// malformed.
    static func modules(json bytes: [UInt8]) -> [ModuleCounters]? {
        guard let value = try? JSONValue(parsing: bytes),
            let members = value.object
        else { return nil }
        return zip(members.keys, members.values).map { name, module in
            let counts = module.object.map { Array(zip($0.keys, $0.values)) } ?? []
            return ModuleCounters(
                name: name,
                counts: counts.compactMap { name, value in
                    value.integer.map {
                        ModuleCounters.Count(name: name, value: UInt64(max(0, $0)))
                    }
                })
        }
    }
}
