import Identity
import JSON
import MeshNode
import Primitives
import Runtime
import Wire

/// `bored health --swarm-wide`: estimates all nodes of a swarm from some of them, without anybody
/// who knows them all.
enum SwarmHealth {
    static let option = OptionSpecification(
        "swarm-wide", .flag, "estimate the whole swarm, however large, from some hundred nodes")

    static func run(_ settings: Settings) throws -> Int32 {
        for other in ["all", "watch"] where settings.flag(other) {
            throw UsageError(
                "--swarm-wide looks once, at a part of the nodes: leave --\(other) out.")
        }
        let contacts = try ClientNode.contacts(settings, try? settings.dataDirectory())
        var loop = try start(settings)
        let start = SystemClock.now()
        var census = loop.with { node, now, _ in node.beginCensus(at: now) }
        loop.with { node, now, outbox in node.meet(contacts.addresses, at: now, into: &outbox) }
        let deadline = start + (try settings.seconds("wait"))
        while !census.isDone, !loop.isSignalled {
            if !census.hasBegun, SystemClock.now() >= deadline {
                throw ClientNode.nobodyAnswers(at: contacts, exitCode: 2)
            }
            _ = try loop.turn(until: SystemClock.now() + .milliseconds(20))
            let byteCount = Int(clamping: loop.trafficByteCount)
            loop.with { node, now, outbox in
                node.advance(&census, byteCount: byteCount, at: now, into: &outbox)
            }
        }
        let end = SystemClock.now()
        guard let report = census.report(at: end) else {
            try loop.leave()
            if loop.isSignalled { return 0 }
            throw CommandError(
                "Too few nodes answered in time: ask all of them with bored health --all.",
                exitCode: 2)
        }
        let names = report.models.map { risk in
            loop.node.manifest(risk.model)?.manifest.name ?? risk.model.short
        }
        try loop.leave()
        let found = SwarmFindings(
            report: report, names: names, time: end.since(start),
            byteCount: Int(clamping: loop.trafficByteCount))
        if settings.wantsJSON { Console.line(found.json.text) } else { Console.out(found.text) }
        return report.models.contains { $0.isIncomplete } ? 1 : 0
    }

    private static func start(_ settings: Settings) throws -> NodeLoop {
        let identity = ClientIdentity()
        let node = NodeSettings.visitor(
            swarm: SwarmKey(name: try settings.swarmName()), firstSequence: identity.firstSequence)
        var given = NodeLoopSettings(node: node, listen: PeerAddress(high: 0, low: 0, port: 0))
        try settings.addMembership(to: &given, for: identity.keys.id)
        var loop = try NodeLoop(keys: identity.keys, settings: given, store: nil)
        try loop.watchSignals()
        return loop
    }
}

/// A report, and what it cost, for people and programs.
struct SwarmFindings {
    var report: SwarmReport
    /// Of the models, in the report's order.
    var names: [String]
    var time: Interval
    var byteCount: Int

    // MARK: for people

    var text: String {
        let width = Terminal.columnCount() ?? Terminal.usualColumnCount
        let cost = "\(decimal(time.seconds, 0)) s and \(decimal(Double(byteCount) / 1e6, 1)) MB"
        let count = number(report.nodeCount.value)
        let title =
            report.isCounted
            ? "Everybody who can be reached was counted, in \(cost): "
                + counted(Int(report.nodeCount.value), "node") + "."
            : "About \(count) nodes can be reached, as estimated from "
                + "\(report.nodeCount.sampleCount) of them in \(cost)."
        var lines = TextLines.wrap(title, width: width)
        if report.isDisputed, let zones = report.zoneNodeCount {
            let words =
                "estimates disagree: \(count) nodes by the density of their ids, "
                + "\(number(zones.value)) by the census of zones. Ids lie closer together in some "
                + "places than chance explains."
            lines += TextLines.wrap(Terminal.styled(words, .warning), width: width)
        }
        lines.append("")
        lines += columns(rows, width: width)
        if !report.models.isEmpty {
            lines.append("")
            let title =
                "Blocks of \(Topic.layersPerBlock) layers, by how many nodes in reach hold the "
                + "rarest layer of each:"
            lines += TextLines.wrap(title, width: width)
            lines.append("")
            lines += columns(modelRows, width: width)
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private var rows: [[String]] {
        let (nodesAge, statesAge) = (age(report.nodesAge), age(report.statesAge))
        var rows = [["", "", "95 % interval", "sample", "method", "age"]]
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
        let method = report.isCounted ? "counted" : "density of ids"
        add("nodes", report.nodeCount, method, nodesAge, isShare: false)
        add("", report.zoneNodeCount, "census of zones", nodesAge, isShare: false)
        add("no answer", report.silentShare, "named by others", nodesAge, isShare: true)
        add("idle", report.idleShare, "asked", statesAge, isShare: true)
        add("tokens/s", report.tokensPerSecond, "speeds told", statesAge, isShare: false)
        return rows
    }

    private var modelRows: [[String]] {
        let header = ["model", "layers", "0", "1", "2-3", "4+", "not searched", "holders met"]
        return [header]
            + zip(names, report.models).map { name, risk in
                let counts = risk.blockCounts.map { "\($0)" }
                return [TerminalText.shown(name), "\(risk.layerCount)"] + counts
                    + ["\(risk.holderCount)"]
            }
    }

    private func age(_ age: Interval) -> String { "\(decimal(age.seconds, 0)) s" }

    private func share(_ value: Double) -> String { "\(decimal(100 * value, 0)) %" }

    /// Three digits that count, with commas between thousands.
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

    // MARK: for programs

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
    /// Blocks whose rarest layer has 0, 1, 2 to 3, and 4 or more holders, and those not searched.
    fileprivate var blockCounts: [Int] {
        let bounds = [0...0, 1...1, 2...3, 4...Int.max]
        return bounds.map { range in
            leastHolderCounts.count { $0.map(range.contains) ?? false }
        } + [leastHolderCounts.count { $0 == nil }]
    }

    fileprivate var isIncomplete: Bool { leastHolderCounts.contains(0) }
}
