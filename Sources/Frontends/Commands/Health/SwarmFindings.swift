import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Wire

/// Formats a swarm report, and the time and traffic that it took, as text or JSON.
struct SwarmFindings {
    var report: SwarmReport
    /// The name of each model in a swarm-wide health report, in the report's order.
    var names: [String]
    var time: Interval
    var byteCount: Int

    var digests: [String] { report.models.map(\.model.short) }
    var incompleteCount: Int { report.models.count { $0.leastHolderCounts.contains(0) } }

    // MARK: Text

    static let modelCaption =
        "Blocks of \(Topic.layersPerBlock) layers, by the number of reachable holders of each "
        + "block's rarest layer:"

    var text: String {
        let width = Terminal.columnCount() ?? Terminal.usualColumnCount
        var lines = TextLines.wrap(title, width: width)
        if let dispute { lines += TextLines.wrap(Terminal.styled(dispute, .warning), width: width) }
        lines += [""] + columns(rows, width: width)
        if !report.models.isEmpty {
            lines += [""] + TextLines.wrap(Self.modelCaption, width: width)
            lines += [""] + columns(modelRows, width: width)
        }
        return lines.joined(separator: "\n") + "\n"
    }

    var verdict: String {
        guard !report.models.isEmpty else { return "No model was found." }
        let models = counted(report.models.count, "model")
        return incompleteCount > 0
            ? "Layers are missing for \(incompleteCount) of \(models)."
            : "Found \(models), and no missing layers."
    }

    var title: String {
        let cost = "\(decimal(time.seconds, 0)) s and \(decimal(Double(byteCount) / 1e6, 1)) MB"
        let count = report.nodeCount
        return report.isCounted
            ? "Counted all reachable nodes in \(cost): \(counted(Int(count.value), "node"))."
            : "About \(number(count.value)) nodes are reachable, estimated from a sample of "
                + "\(count.sampleCount) in \(cost)."
    }

    var dispute: String? {
        guard report.isDisputed, let zones = report.zoneNodeCount else { return nil }
        return "estimates disagree: \(number(report.nodeCount.value)) nodes by ID density, "
            + "\(number(zones.value)) by zone census. Node IDs are more clustered than chance "
            + "would explain."
    }

    var rows: [[String]] {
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

    var modelRows: [[String]] {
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
}
