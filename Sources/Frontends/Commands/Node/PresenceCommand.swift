import Glibc
import JSON
import Membership
import Platform
import Presence
import Primitives
import Runtime
import Sensors
import Store
import Wire

/// `bored presence`: shows whether this machine is idle, and why.
enum PresenceCommand: Command {
    static let specification = CommandSpecification(
        "presence", "show whether this computer is idle, and why",
        options: [
            .init(.explain, .flag, "show every condition and what would have to change"), .data,
        ] + OptionSpecification.policy + [.config, .json],
        notes: [
            "Queries the data directory's node, or reads the sensors directly if none is running.",
            "exit codes: 0 idle, 1 not idle.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let meant = try settings.meantNode()
        let policy = try settings.presence()
        let running = meant.node.askPresence()
        let report = try running ?? PresenceReport.measure(policy, settings.dataDirectory())
        if settings.wantsJSON {
            Console.line(report.json)
        } else {
            Console.out(
                text(report, isRunning: running != nil, explains: settings.flag(.explain)))
        }
        return report.presence == Presence.idle.word ? 0 : 1
    }

    static func text(_ report: PresenceReport, isRunning: Bool, explains: Bool) -> String {
        let presence = Presence.allCases.first { $0.word == report.presence }
        let state = presence?.clause ?? report.presence
        var lines =
            isRunning
            ? ["the node is \(state) (for \(durationText(seconds: report.seconds)))"]
            : ["no local node is running; it would be \(state)"]
        // Unavailable signals appear only with `--explain`. Full sentences go below the table.
        let reach = report.signals.filter {
            [
                PresenceReport.reachSignal, PresenceReport.groupSignal, PresenceReport.cacheSignal,
                PresenceReport.backlogSignal,
            ].contains($0.name)
        }
        let signals = report.signals.filter {
            (explains || ($0.value != "-" && $0.isTelling)) && !reach.contains($0)
        }
        lines.append("")
        lines += columns(
            [["signal", "value", "source"]] + signals.map { [$0.name, $0.value, $0.source] })
        let width = Terminal.columnCount() ?? .max
        func wrap(_ text: String) -> [String] { TextLines.wrap(text, width: width, indent: 4) }
        lines += reach.flatMap { [""] + wrap("\($0.name): \($0.value)") }
        guard explains else {
            let held = report.reasons.filter { !$0.remedy.isEmpty }
            if !held.isEmpty { lines.append("") }
            lines += held.flatMap { wrap("\($0.name): \($0.remedy)") }
            return lines.joined(separator: "\n") + "\n"
        }
        lines.append("")
        lines += columns(
            [["reason", "status", "requirement"]]
                + report.reasons.map { [$0.name, $0.outcome, $0.demand] })
        let remedies = report.reasons.filter { !$0.remedy.isEmpty }
        lines += ["", "what would have to change:"]
        lines +=
            remedies.isEmpty
            ? ["  nothing"]
            : remedies.flatMap { reason in
                wrap("  \(reason.name): \(reason.remedy)")
            }
        return lines.joined(separator: "\n") + "\n"
    }
}

extension SignalReading {
    /// Whether `bored presence` shows a sensor reading by default. The count of vehicle signals is
    /// hidden if none arrived, as on most computers.
    fileprivate var isTelling: Bool { name != "vehicle lines" || !value.hasPrefix("0 taken, 0 ") }
}

/// `bored pause`: records a pause in the data directory and notifies the running node.
enum PauseCommand: Command {
    static let specification = CommandSpecification(
        "pause", "stop this computer from serving others",
        options: [
            .init(
                .for, .value("TIME"),
                "duration, such as 90s, 30m, 8h or 2d (default: until bored resume)"),
            .data, .config, .json,
        ],
        notes: ["The pause survives restarts and also applies to a node started later."])

    static func run(_ settings: Settings) throws -> Int32 {
        let time = try settings.time(.for)
        let end = time.map { SystemClock.wallSeconds() + $0.milliseconds / 1_000 }
        let isTold: Bool
        switch try settings.meantNode(toChange: true) {
        case .own(let directory):
            try directory.pause(until: end)
            isTold = directory.nudge()
        case .shared(let node): isTold = try node.pause(until: end)
        }
        let length =
            time.map { "for " + durationText(seconds: Int($0.milliseconds / 1_000)) }
            ?? "until bored resume"
        report(settings, isPaused: true, isTold: isTold, sentence: "paused \(length)")
        return 0
    }

    fileprivate static func report(
        _ settings: Settings, isPaused: Bool, isTold: Bool, sentence: String
    ) {
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("paused", isPaused)
            line.add("nodeTold", isTold)
            Console.line(line.text)
        } else {
            Console.line(isTold ? sentence : sentence + "; no local node is running")
        }
    }
}

/// `bored resume`: ends a pause, so that the local node serves others again.
enum ResumeCommand: Command {
    static let specification = CommandSpecification(
        "resume", "let this computer serve others again", options: [.data, .config, .json])

    static func run(_ settings: Settings) throws -> Int32 {
        let isTold: Bool
        switch try settings.meantNode(toChange: true) {
        case .own(let directory):
            try directory.resume()
            isTold = directory.nudge()
        case .shared(let node): isTold = try node.resume()
        }
        PauseCommand.report(settings, isPaused: false, isTold: isTold, sentence: "resumed")
        return 0
    }
}

/// The node that a control command, such as `bored pause`, acts on.
enum TargetNode {
    /// The node of one of this user's data directories, whether or not it is running.
    case own(DataDirectory)
    /// Another user's running node that grants this user access, such as the installed service.
    case shared(ControlClient)

    var node: ControlClient {
        switch self {
        case .own(let directory): ControlClient(path: directory.path)
        case .shared(let node): node
        }
    }
}

extension Settings {
    /// The node that a control command, such as `bored pause`, acts on: that of `--data`, or else
    /// that of the default directory, unless only the installed service is running.
    ///
    /// - Parameter toChange: Whether to throw if the service denies this user access, rather than
    ///   change the wrong node.
    func meantNode(toChange: Bool = false) throws -> TargetNode {
        if let path = mesh.data {
            // The C string outlives the call.
            let isForeign = unsafe access(path, W_OK) != 0 && errno == EACCES
            let node = ControlClient(path: path)
            if isForeign, node.askPresence() != nil { return .shared(node) }
            if isForeign, let refusal = node.refusal {
                throw CommandError("Permission denied. " + refusal)
            }
            return .own(try dataDirectory())
        }
        let own = Result { try dataDirectory() }
        let runs = (try? own.get().askPresence()) != nil
        guard !runs else { return .own(try own.get()) }
        let service = ControlClient.service
        if service.askPresence() != nil { return .shared(service) }
        if let refusal = service.refusal {
            guard !toChange else { throw CommandError(refusal) }
            Console.note("(\(refusal))")
        }
        if toChange, Installation.isPresent, Systemd.isStopped("bored-node") {
            throw CommandError(
                "The service bored-node is stopped, so it serves nobody. To pause or resume it, "
                    + "first run: sudo systemctl start bored-node"
            )
        }
        return .own(try own.get())
    }
}

extension OptionSpecification {
    /// Options that control when a node serves others.
    static let policy: [OptionSpecification] = [
        .init(
            .run, .value("MODE"),
            "when to serve others: auto (while idle), always, never, or fleet (always for your own "
                + "computers) (default: fleet after bored invite or bored join, otherwise auto)"),
        .init(
            .foreignLoad, .value("PERCENT"),
            "maximum CPU load from other programs, across all cores; off for no limit",
            standard: "25"),
        .init(
            .userIdle, .value("MINUTES"),
            "time without terminal input before serving; off to ignore input", standard: "off"
        ),
        .init(.battery, .value("PERCENT"), "minimum battery charge", standard: "90"),
        .init(.onBattery, .flag, "also serve on battery power"),
        .init(
            .batteryCelsius, .value("C"), "maximum battery temperature",
            standard: "40"),
        .init(
            .zoneCelsius, .value("C"), "maximum temperature of any thermal zone",
            standard: "85"),
        .init(
            .metered, .list("INTERFACE"),
            "treat this interface as metered, in addition to cellular modems",
            variable: "metered"),
        .init(.onMetered, .flag, "also serve over a metered connection"),
        .init(.dailyData, .value("SIZE"), "maximum traffic per day (default: unlimited)"),
        .init(
            .hours, .list("FROM-TO"), "serve only during these hours, such as 22:00-07:00",
            variable: "hours"),
        .init(.whileMoving, .flag, "also serve while the vehicle is moving"),
        .init(
            .signals, .value("FILE"), "file of vehicle signals, reloaded when it changes"
        ),
    ]
}

/// Parses the command-line options for idle detection, which control when a node serves others.
extension Settings {
    /// The options that limit when a node serves others, each with the reason to suspend work that
    /// it controls.
    private static let limitOptions: [OptionName: Presence] = [
        .foreignLoad: .foreignLoad, .userIdle: .userActive, .battery: .batteryLow,
        .batteryCelsius: .tooWarm, .zoneCelsius: .tooWarm, .metered: .meteredLine,
        .dailyData: .dataBudgetSpent, .hours: .outsideHours,
    ]

    func presence() throws -> PresenceSettings {
        var policy = PresencePolicy()
        let mode = string(.run) ?? (mesh.isHome ? "fleet" : "auto")
        guard let known = PresencePolicy.Mode(rawValue: mode == "fleet" ? "circle" : mode) else {
            throw UsageError("--run takes auto, always, fleet or never, not '\(mode)'.")
        }
        policy.mode = known
        policy.foreignLoadPercentMaximum = try orOff(.foreignLoad) {
            try integer(.foreignLoad, in: 0...100)
        }
        policy.userIdleMinimum = try orOff(.userIdle) {
            try number(.userIdle, in: 0...10_000).map { .milliseconds(Int($0 * 60_000)) }
        }
        policy.batteryPercentMinimum = try integer(.battery, in: 0...100) ?? 90
        policy.batteryCelsiusMaximum = try integer(.batteryCelsius, in: 0...100) ?? 40
        policy.zoneCelsiusMaximum = try integer(.zoneCelsius, in: 0...150) ?? 85
        policy.runsOnBattery = flag(.onBattery)
        policy.runsOnMeteredLine = flag(.onMetered)
        policy.runsWhileMoving = flag(.whileMoving)
        policy.dailyByteLimit = try byteCount(.dailyData).map { UInt64($0) }
        policy.hours = try list(.hours).map { text in
            guard let hours = Hours(text) else {
                throw UsageError(
                    "--hours takes a time range such as 22:00-07:00, not '\(text)'.")
            }
            return hours
        }
        policy.explicitLimits = Set(Self.limitOptions.filter { isSet($0.key) }.values)
        // Joining a fleet is no consent to spend a data allowance.
        if mesh.isHome, !isSet(.run) { policy.explicitLimits.insert(.meteredLine) }
        return PresenceSettings(
            policy: policy, meteredInterfaces: list(.metered), signalFile: string(.signals))
    }

    private func orOff<Value>(_ name: OptionName, _ read: () throws -> Value?) throws -> Value? {
        string(name) == "off" ? nil : try read()
    }

    /// Parses a duration such as `90s`, `30m`, `8h` or `2d`. A bare number means minutes.
    func time(_ name: OptionName) throws -> Interval? {
        guard let text = string(name) else { return nil }
        let seconds = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
        let unit = text.last.flatMap { seconds[String($0)] }
        let digits = unit == nil ? text[...] : text.dropLast()
        guard let count = UInt32(digits), count > 0 else {
            throw UsageError(
                "--\(name) takes a duration such as 90s, 30m, 8h or 2d, not '\(text)'.")
        }
        return .seconds(Int(count) * (unit ?? 60))
    }
}
