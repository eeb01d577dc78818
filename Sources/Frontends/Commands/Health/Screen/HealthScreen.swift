public import MeshSession
import Platform
public import Primitives
import Store
import Wire

/// Lays out `bored health` for a terminal of any size.
public struct HealthScreen: Sendable {
    /// A model that can run, although the mesh lacks layers of it.
    public struct RestingModel: Sendable {
        var digest: Digest
        var name: String
        var explanation: String

        public init(_ digest: Digest, name: String, explanation: String) {
            (self.digest, self.name, self.explanation) = (digest, name, explanation)
        }
    }

    var report: HealthReport
    var faults: [Finding] = []
    public var restingModels: [RestingModel] = []
    /// The names of the fleet's computers that are not running.
    public var offlineNames: [String] = []
    /// The fleet member that each node joined as.
    var memberNames: [NodeID: String] = [:]
    /// Nil unless the mesh is being watched.
    public var history: MeshHistory?

    /// From this width on, the nodes and the events are beside the models.
    private static let wideWidth = 136

    public init(_ report: HealthReport) { self.report = report }

    public func lines(width: Int, height: Int) -> [ScreenLine] {
        let top = [headline(width: width)] + problems(width: width, height: height / 3)
        let room = max(0, height - top.count - 2)
        var body: [ScreenLine]
        if width >= Self.wideWidth {
            let sideWidth = width * 3 / 8
            let left = models(width: width - sideWidth - 4, height: room)
            let right = side(width: sideWidth, height: room)
            body = (0..<max(left.count, right.count)).map { row in
                (left.dropFirst(row).first ?? ScreenLine()).fitted(to: width - sideWidth - 4)
                    + .gap(4) + (right.dropFirst(row).first ?? ScreenLine())
            }
        } else {
            let reserved = min(side(width: width, height: room).count, room * 2 / 5)
            body = models(width: width, height: room - reserved)
            body += side(width: width, height: room - body.count)
        }
        let padding = history == nil ? 1 : max(0, height - top.count - body.count - 1)
        let all = top + body + Array(repeating: ScreenLine(), count: padding) + [legend(width)]
        return all.prefix(height).map { $0.cut(to: width) }
    }

    static func speed(_ rate: Double) -> String {
        "\(decimal(rate, rate > 0 && rate < 9.95 ? 1 : 0)) tokens/s"
    }

    // MARK: top and bottom

    private func headline(width: Int) -> ScreenLine {
        let verdict =
            faults.isEmpty
            ? ScreenLine("Working.", .good)
            : ScreenLine(counted(faults.count, "problem") + ".", .fault)
        var facts = [counted(report.nodes.count, "node")]
        if report.isPartial, report.nodeCountEstimate > report.nodes.count {
            facts = ["\(report.nodes.count) of about \(report.nodeCountEstimate) nodes"]
        }
        if let rate = history?.tokensPerSecond {
            let count = report.nodes.count { $0.activity != nil }
            facts.append(Self.speed(rate) + (count < report.nodes.count ? " on \(count)" : ""))
        }
        let left = verdict + ScreenLine("  " + facts.joined(separator: " · "))
        let rates = (history?.rates ?? []).suffix(
            max(0, min(width * 3 / 8, width - left.width - 2)))
        let (marks, most) = (Array("▂▃▄▅▆▇█"), rates.max() ?? 0)
        let graph = rates.map { rate -> (Character, ScreenLine.Tone) in
            rate > 0 ? (marks[Int(rate / most * Double(marks.count - 1))], .held) : ("▁", .faint)
        }
        return left + .gap(width - left.width - graph.count) + ScreenLine(graph)
    }

    private func problems(width: Int, height: Int) -> [ScreenLine] {
        var lines: [ScreenLine] = []
        for (index, fault) in faults.enumerated() {
            let cause = "\(fault.title): \(fault.sentence)"
            let own = [(cause, ScreenLine.Tone.plain), (fault.remedy, .strong)]
                .filter { !$0.0.isEmpty }.flatMap { text, tone in
                    TextLines.wrap("  " + TerminalText.shown(text), width: width)
                        .map { ScreenLine($0, tone) }
                }
            guard index == 0 || lines.count + own.count < height else {
                let rest = "  and \(faults.count - index) more; bored status lists them"
                return lines + [ScreenLine(rest, .faint)]
            }
            lines += own
        }
        return lines
    }

    private func legend(_ width: Int) -> ScreenLine {
        let marks =
            ScreenLine("■", .good) + ScreenLine(" two or more holders  ", .faint)
            + ScreenLine("□", .warning) + ScreenLine(" one holder  ", .faint)
            + ScreenLine("×", .fault) + ScreenLine(" missing", .faint)
        guard history != nil else { return marks }
        let keys = ScreenLine("  q quits", .faint)
        return marks.fitted(to: width - keys.width) + keys
    }

    // MARK: models

    private func models(width: Int, height: Int) -> [ScreenLine] {
        let maps = layerMaps(width: width)
        guard !maps.isEmpty else {
            return Array(
                [ScreenLine(), ScreenLine("No node serves a model.", .faint)].prefix(height))
        }
        // Every model gets a line. The first ones then get a frame, and share the rest. Two more
        // lines set the single ones apart, and count those that are left out.
        let shownCount = maps.count < height ? maps.count : max(0, height - 2)
        var heights = Array(repeating: 1, count: shownCount)
        var room = height - shownCount - (shownCount < maps.count ? 2 : 1)
        for index in heights.indices where !maps[index].isResting {
            let wanted = min(maps[index].wantedHeight, LayerMap.frameHeight + 3)
            // The last frame frees the blank line.
            let left = room + (index == maps.count - 1 ? 2 : 1)
            guard left >= (index == 0 ? LayerMap.frameHeight : wanted) else { break }
            heights[index] = min(wanted, left)
            room = left - heights[index]
        }
        for _ in 0..<max(0, room) {
            let growing = heights.indices.filter {
                (2..<max(2, maps[$0].wantedHeight)).contains(heights[$0])
            }
            if let index = growing.min(by: { heights[$0] < heights[$1] }) { heights[index] += 1 }
        }
        var lines: [ScreenLine] = []
        for (index, own) in heights.enumerated() {
            if own == 1, index == 0 || heights[index - 1] > 1 { lines.append(ScreenLine()) }
            lines += maps[index].lines(height: own)
        }
        if shownCount < maps.count {
            lines.append(
                ScreenLine("and \(counted(maps.count - shownCount, "more model"))", .faint))
        }
        return Array(lines.prefix(height))
    }

    /// The models with gaps come first, and those that are not loaded last.
    private func layerMaps(width: Int) -> [LayerMap] {
        var models = report.models
        for resting in restingModels where !models.contains(where: { $0.digest == resting.digest })
        {
            models.append(.init(resting.digest, name: resting.name, holderCounts: [0]))
        }
        let longest = report.nodes.map { TextWidth.of($0.label) }.max() ?? 0
        let longestModel = models.count > 2 ? models.map { TextWidth.of($0.name) - 2 }.max() : 0
        let columns = LayerMap.Columns(width: width, longestLabel: max(longest, longestModel ?? 0))
        let rank = { (map: LayerMap) in
            (map.hasGap ? 0 : map.isResting ? 2 : 1, map.model.name, map.model.digest)
        }
        return models.map { line in
            var model = line
            // Anyone can publish a model under any name.
            if models.count(where: { $0.name == line.name }) > 1 {
                model.name += " (\(line.digest.short))"
            }
            let excuse =
                line.needsNoHolders
                ? "embeds or reranks, and needs no loading"
                : restingModels.first { $0.digest == line.digest }?.explanation
            return LayerMap(
                model, in: report, excuse: line.isHeld ? nil : excuse, history: history,
                columns: columns)
        }.sorted { rank($0) < rank($1) }
    }

    // MARK: nodes and events

    private func side(width: Int, height: Int) -> [ScreenLine] {
        let events = eventLines
        let eventHeight = events.isEmpty ? 0 : min(events.count + 2, height / 2)
        let nodes = NodeList(self).lines(width: width, height: height - eventHeight)
        let room = height - nodes.count - 2
        guard room > 0, !events.isEmpty else { return nodes }
        return nodes + [ScreenLine(), ScreenLine("Recent", .strong)] + events.prefix(room)
    }

    /// The newest first.
    private var eventLines: [ScreenLine] {
        (history?.events ?? []).reversed().map { event in
            let minute = event.time.minuteOfDay
            let clock = [minute / 60, minute % 60, Int(event.time.seconds % 60)]
                .map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":")
            let who = event.nodeCount == 1 ? event.name : "\(event.nodeCount) nodes"
            return ScreenLine("  \(clock)  ", .faint) + ScreenLine(who).cut(to: 24, keepsEnd: true)
                + .gap(1) + Self.words(for: event.kind)
        }
    }

    private static func words(for kind: MeshHistory.Event.Kind) -> ScreenLine {
        func text(_ layers: LayerRange, _ model: String) -> String {
            "layer\(layers.count == 1 ? "" : "s") \(layers.inclusiveText) of \(model)"
        }
        return switch kind {
        case .joined: ScreenLine("joined", .good)
        case .left: ScreenLine("left")
        case .fellSilent: ScreenLine("stopped responding", .warning)
        case .resumed: ScreenLine("resumed")
        case .paused(.paused): ScreenLine("paused")
        case .paused(let presence): ScreenLine("paused: \(presence.word)")
        case .loaded(let layers, let model): ScreenLine("loaded \(text(layers, model))")
        case .tookOver(let layers, let model, let isFailover):
            ScreenLine(isFailover ? "took over a request" : "was handed a request", .good)
                + ScreenLine(": \(text(layers, model))")
        }
    }
}
