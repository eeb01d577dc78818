import Glibc
import Identity
import JSON
import MeshNode
import Platform
import Presence
import Primitives
public import Sensors
public import Store
import Wire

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
    /// The label of the sentence on the node's tensor-parallel groups.
    public static let groupSignal = "tensor parallelism"
    public static let cacheSignal = "prompt cache"
    public static let backlogSignal = "batches"

    /// The line that `bored presence` shows while none of the node's bootstrap peers on the
    /// internet responds.
    public static let cutOffSignal = SignalReading(
        name: "bootstrap peers", value: "no response", source: "peers")

    /// The row that says that another computer on the local network has dialed the node.
    public static let dialedSignal = SignalReading(
        name: "dialed on the LAN", value: "yes", source: "peers")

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
                at: now, wall: wall, trafficByteCount: directory.traffic(onDay: wall.day),
                pause: directory.pause(at: wall.seconds))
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
