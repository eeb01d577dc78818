import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Wire

/// `bored health --swarm-wide`: estimates statistics for a whole swarm from a sample of its nodes,
/// with no central registry.
enum SwarmHealth {
    static let option = OptionSpecification(
        "swarm-wide", .flag, "estimate a swarm of any size from a sample of a few hundred nodes")

    static func run(_ settings: Settings) throws -> Int32 {
        for other in ["all", "watch"] where settings.flag(other) {
            throw UsageError(
                "--swarm-wide takes a single sample and cannot be combined with --\(other).")
        }
        let contacts = try settings.bootstrapPeers(try? settings.dataDirectory())
        var session = try start(settings)
        let start = SystemClock.now()
        let census = try sample(&session, through: contacts, settings)
        let end = SystemClock.now()
        guard let report = census.report(at: end) else {
            try session.leave()
            if session.isInterrupted { return 0 }
            throw CommandError(
                "Too few nodes responded in time. Query them all with bored health --all.",
                exitCode: 2)
        }
        let names = report.models.map { risk in
            session.loop.node.manifest(risk.model)?.manifest.name ?? risk.model.short
        }
        try session.leave()
        let found = SwarmFindings(
            report: report, names: names, time: end.since(start),
            byteCount: Int(clamping: session.loop.trafficByteCount))
        if settings.wantsJSON { Console.line(found.json.text) } else { Console.out(found.text) }
        return report.models.contains { $0.isIncomplete } ? 1 : 0
    }

    /// Connects a client to a swarm and takes a census. Throws if no bootstrap peer responds.
    static func sample(
        _ session: inout MeshSession, through contacts: BootstrapPeers, _ settings: Settings
    )
        throws -> Census
    {
        let timeout = try settings.seconds("wait")
        guard let census = try session.census(through: contacts.addresses, startingWithin: timeout)
        else { throw CommandError(noResponseFrom: contacts, exitCode: 2) }
        return census
    }

    /// Starts a client for sampling a swarm, which has no peers yet.
    static func start(_ settings: Settings) throws -> MeshSession {
        let identity = ClientIdentity()
        let node = NodeSettings.visitor(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: identity.firstSequence)
        var given = NodeLoopSettings(client: node)
        try settings.addMembership(to: &given, for: identity.keys.id)
        return try MeshSession(
            keys: identity.keys, settings: given, store: nil, watchesSignals: true)
    }
}

/// Formats a swarm report, and the time and traffic that it took, as text or JSON.
struct SwarmFindings {
    var report: SwarmReport
    /// The name of each model in a swarm-wide health report, in the report's order.
    var names: [String]
    var time: Interval
    var byteCount: Int

    // MARK: Text

    var text: String {
        let width = Terminal.columnCount() ?? Terminal.usualColumnCount
        let cost = "\(decimal(time.seconds, 0)) s and \(decimal(Double(byteCount) / 1e6, 1)) MB"
        let count = number(report.nodeCount.value)
        let title =
            report.isCounted
            ? "Counted all reachable nodes in \(cost): "
                + counted(Int(report.nodeCount.value), "node") + "."
            : "About \(count) nodes are reachable, estimated from a sample of "
                + "\(report.nodeCount.sampleCount) in \(cost)."
        var lines = TextLines.wrap(title, width: width)
        if report.isDisputed, let zones = report.zoneNodeCount {
            let words =
                "estimates disagree: \(count) nodes by ID density, \(number(zones.value)) by zone "
                + "census. Node IDs are more clustered than chance would explain."
            lines += TextLines.wrap(Terminal.styled(words, .warning), width: width)
        }
        lines.append("")
        lines += columns(rows, width: width)
        if !report.models.isEmpty {
            lines.append("")
            let title =
                "Blocks of \(Topic.layersPerBlock) layers, by the number of reachable holders of "
                + "each block's rarest layer:"
            lines += TextLines.wrap(title, width: width)
            lines.append("")
            lines += columns(modelRows, width: width)
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private var rows: [[String]] {
        let (nodesAge, statesAge) = (age(report.nodesAge), age(report.statesAge))
        var rows = [["", "", "95% interval", "sample", "method", "age"]]
        func add(
            _ name: String, _ figure: Estimate?, _ method: String, _ age: String, isShare: Bool
        ) {
            guard let figure else { return }
            let word = isShare ? share : number
            let interval =
                figure.low == figure.high
                ? "exact" : "\(word(figure.low)) to \(word(figure.high))"
            let sample = "\(figure.sampleCount)"
            rows.append([name, word(figure.value), interval, sample, method, age])
        }
        let method = report.isCounted ? "counted" : "ID density"
        add("nodes", report.nodeCount, method, nodesAge, isShare: false)
        add("", report.zoneNodeCount, "zone census", nodesAge, isShare: false)
        add("unresponsive", report.silentShare, "listed by peers", nodesAge, isShare: true)
        add("idle", report.idleShare, "queried", statesAge, isShare: true)
        add("tokens/s", report.tokensPerSecond, "self-reported", statesAge, isShare: false)
        return rows
    }

    private var modelRows: [[String]] {
        let header = ["model", "layers", "0", "1", "2-3", "4+", "not searched", "holders found"]
        return [header]
            + zip(names, report.models).map { name, risk in
                let counts = risk.blockCounts.map { "\($0)" }
                return [TerminalText.shown(name), "\(risk.layerCount)"] + counts
                    + ["\(risk.holderCount)"]
            }
    }

    private func age(_ age: Interval) -> String { "\(decimal(age.seconds, 0)) s" }

    private func share(_ value: Double) -> String { "\(decimal(100 * value, 0))%" }

    /// Formats a number with thousands separators, rounding estimates to three significant digits.
    private func number(_ value: Double) -> String {
        var unit = 1.0
        while !report.isCounted, value / unit >= 1_000 { unit *= 10 }
        let digits = Array(decimal((value / unit).rounded() * unit, 0))
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0, (digits.count - index) % 3 == 0 { text.append(",") }
            text.append(digit)
        }
        return text
    }

    // MARK: JSON

    var json: JSONLine {
        var line = JSONLine()
        line.add("counted", report.isCounted)
        let method = report.isCounted ? "count" : "density"
        add("nodeCount", report.nodeCount, method, report.nodesAge, to: &line)
        add("zoneNodeCount", report.zoneNodeCount, "zones", report.nodesAge, to: &line)
        line.add("disagree", report.isDisputed)
        add("silentShare", report.silentShare, "named", report.nodesAge, to: &line)
        add("idleShare", report.idleShare, "asked", report.statesAge, to: &line)
        add("tokensPerSecond", report.tokensPerSecond, "asked", report.statesAge, to: &line)
        line.add("models", zip(names, report.models).map(object))
        line.add("seconds", time.seconds)
        line.add("trafficBytes", byteCount)
        return line
    }

    private func add(
        _ name: String, _ figure: Estimate?, _ method: String, _ age: Interval,
        to line: inout JSONLine
    ) {
        guard let figure else { return line.add(name, raw: "null") }
        var object = JSONLine()
        object.add("value", figure.value)
        object.add("low", figure.low)
        object.add("high", figure.high)
        object.add("sample", figure.sampleCount)
        object.add("method", method)
        object.add("ageSeconds", age.seconds)
        line.add(name, object)
    }

    private func object(name: String, risk: ModelRisk) -> JSONLine {
        var object = JSONLine()
        object.add("name", name)
        object.add("digest", risk.model.description)
        object.add("layerCount", risk.layerCount)
        var blocks = JSONLine()
        for (name, count) in zip(["0", "1", "2-3", "4+", "notSearched"], risk.blockCounts) {
            blocks.add(name, count)
        }
        object.add("blocks", blocks)
        object.add("holdersMet", risk.holderCount)
        return object
    }
}

extension ModelRisk {
    /// A histogram of a model's blocks of layers: how many have 0, 1, 2-3 and 4 or more holders of
    /// their rarest layer, followed by how many were not searched.
    fileprivate var blockCounts: [Int] {
        let bounds = [0...0, 1...1, 2...3, 4...Int.max]
        return bounds.map { range in
            leastHolderCounts.count { $0.map(range.contains) ?? false }
        } + [leastHolderCounts.count { $0 == nil }]
    }

    fileprivate var isIncomplete: Bool { leastHolderCounts.contains(0) }
}
