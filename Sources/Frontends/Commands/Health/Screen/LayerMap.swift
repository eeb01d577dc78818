import MeshSession
import Primitives
import Wire

/// Draws one model: an axis of its layers and, aligned below it, its holders and its requests.
struct LayerMap {
    /// The widths of a row's parts, which all models share.
    struct Columns {
        static let note = 14
        var label: Int
        var bar: Int

        init(width: Int, longestLabel: Int) {
            label = max(8, min(longestLabel, width / 4))
            bar = max(1, width - label - Self.note - 6)
        }
    }

    /// Nodes that have the same layers in the same condition.
    private struct Holders {
        enum Condition: Int { case serving, loading, paused }

        var names: [String]
        var layers: LayerRange
        var condition: Condition
        /// Whether it runs a request of which nothing else is known.
        var isBusy = false
    }

    /// The title, the axis and the row of holder counts, with a blank line above them.
    static let frameHeight = 4

    let report: HealthReport
    let model: HealthReport.ModelLine
    /// Why the model's missing layers are no gap, if so.
    let excuse: String?
    private let columns: Columns
    private let chains: [MeshHistory.Chain]
    /// A request's row is kept free while watching, so that the screen stays still.
    private let chainRowCount: Int
    private var holders: [Holders] = []

    init(
        _ model: HealthReport.ModelLine, in report: HealthReport, excuse: String?,
        history: MeshHistory?, columns: Columns
    ) {
        (self.report, self.model, self.excuse, self.columns) = (report, model, excuse, columns)
        chains = history?.chains.filter { $0.model == model.digest } ?? []
        chainRowCount = max(chains.count, history?.tokensPerSecond == nil ? 0 : 1)
        for node in report.nodes {
            let (state, loaded) = (node.state, node.state.holdings.filter { !$0.layers.isEmpty })
            if let layers = loaded.first(where: { $0.model == model.digest })?.layers {
                let isBusy = node.activity == nil && state.activeRequestCount > 0
                holders.append(
                    Holders(
                        names: [node.label], layers: layers,
                        condition: state.isWorking ? .serving : .paused,
                        isBusy: isBusy && loaded.count == 1))
            }
            for coming in state.pending where coming.model == model.digest && !coming.layers.isEmpty
            {
                holders.append(
                    Holders(names: [node.label], layers: coming.layers, condition: .loading))
            }
        }
        holders.sort {
            ($0.layers, $0.condition.rawValue, $0.names[0])
                < ($1.layers, $1.condition.rawValue, $1.names[0])
        }
    }

    var hasGap: Bool { excuse == nil && !model.missing.isEmpty }
    var isResting: Bool { excuse != nil && holders.isEmpty }
    var wantedHeight: Int { isResting ? 1 : Self.frameHeight + holders.count + chainRowCount }

    /// At most `height` lines, or a single one if the frame does not fit.
    func lines(height: Int) -> [ScreenLine] {
        let name = ScreenLine(model.name, .strong)
        guard !isResting else { return [name + ScreenLine("  ") + summary] }
        guard height >= Self.frameHeight else {
            let label = name.fitted(to: columns.label + 2, keepsEnd: true)
            return [label + .gap(2) + coverage + .gap(2) + coverageNote]
        }
        let room = height - Self.frameHeight
        let chainRoom = min(chainRowCount, max((room + 1) / 3, room - holders.count))
        return [
            ScreenLine(), name.cut(to: columns.bar, keepsEnd: true) + .gap(2) + summary,
            row(ScreenLine("layer", .faint), axis),
        ] + holderRows(room - chainRoom)
            + [row(ScreenLine("holders", .faint), coverage, coverageNote)] + chainRows(chainRoom)
    }

    private var summary: ScreenLine {
        if let excuse { return ScreenLine(excuse, .faint) }
        func clause(_ layers: [Int], _ one: String, _ many: String) -> String {
            (layers.count == 1 ? "layer " : "layers ") + report.list(layers)
                + " \(layers.count == 1 ? one : many)"
        }
        let count = ScreenLine(counted(layerCount, "layer") + " · ", .faint)
        if hasGap {
            return count + ScreenLine(clause(model.missing, "is", "are") + " missing", .fault)
        }
        let words =
            switch model.atRisk.count {
            case 0: "every layer has a spare holder"
            case layerCount: "every layer has one holder"
            default: clause(model.atRisk, "has", "have") + " one holder"
            }
        return count + ScreenLine(words, .faint)
    }

    // MARK: geometry

    private var layerCount: Int { model.holderCounts.count }

    /// The layers that a column stands for. Each layer is in some column.
    private func layers(at column: Int) -> LayerRange {
        let lower = column * layerCount / columns.bar
        let upper = max(lower + 1, (column + 1) * layerCount / columns.bar)
        return LayerRange(lower, min(upper, layerCount))
    }

    private func span(of layers: LayerRange) -> Range<Int> {
        let covered = (0..<columns.bar).filter { self.layers(at: $0).overlaps(layers) }
        return (covered.first ?? 0)..<(covered.last.map { $0 + 1 } ?? 0)
    }

    private func row(_ label: ScreenLine, _ bar: ScreenLine, _ note: ScreenLine = ScreenLine())
        -> ScreenLine
    {
        .gap(2) + label.fitted(to: columns.label, keepsEnd: true) + .gap(2)
            + bar.fitted(to: columns.bar) + .gap(2) + note
    }

    private var axis: ScreenLine {
        var (step, axis) = (1, ScreenLine())
        while step * columns.bar < 5 * layerCount { step *= 2 }
        for layer in stride(from: 0, to: layerCount, by: step) {
            let column = span(of: LayerRange(layer, layer + 1)).lowerBound
            let next = axis + .gap(column - axis.width) + ScreenLine("\(layer)", .faint)
            if next.width <= columns.bar { axis = next }
        }
        return axis
    }

    // MARK: holders

    /// Each column shows its worst layer, so that no gap is too small to see.
    private var coverage: ScreenLine {
        ScreenLine(
            (0..<columns.bar).map { column in
                switch model.holderCounts[layers(at: column).range].min() ?? 0 {
                case 0: excuse == nil ? ("×", .fault) : ("·", .faint)
                case 1: ("□", .warning)
                default: ("■", .good)
                }
            })
    }

    private var coverageNote: ScreenLine {
        let (least, most) = (model.holderCounts.min() ?? 0, model.holderCounts.max() ?? 0)
        let upper = least == most ? "" : most < 100 ? " to \(most)" : "+"
        return ScreenLine("\(least)\(upper) each", .faint)
    }

    private func holderRows(_ room: Int) -> [ScreenLine] {
        guard holders.count > room else { return holders.map(row) }
        var groups: [Holders] = []
        for holder in holders {
            if let last = groups.last, last.layers == holder.layers,
                last.condition == holder.condition
            {
                groups[groups.count - 1].names += holder.names
                groups[groups.count - 1].isBusy = last.isBusy || holder.isBusy
            } else {
                groups.append(holder)
            }
        }
        guard groups.count > room else { return groups.map(row) }
        guard room > 1 else { return [] }
        // The holders of the rarest layers matter most.
        let rarity = groups.map { group in
            model.holderCounts[group.layers.range.clamped(to: 0..<layerCount)].min() ?? .max
        }
        let shown = groups.indices.sorted { (rarity[$0], $0) < (rarity[$1], $1) }
            .prefix(room - 1).sorted().map { groups[$0] }
        let rest = holders.count - shown.reduce(0) { $0 + $1.names.count }
        return shown.map(row) + [ScreenLine("  and \(rest) more", .faint)]
    }

    private func row(_ holders: Holders) -> ScreenLine {
        let (mark, tone, word): (Character, ScreenLine.Tone, String) =
            switch holders.condition {
            case .serving: ("━", holders.isBusy ? .flow : .held, "")
            case .loading: ("╌", .held, " loading")
            case .paused: ("╌", .faint, " paused")
            }
        let span = span(of: holders.layers)
        let bar = ScreenLine(Array(repeating: (mark, tone), count: span.count))
        let count = holders.names.count
        return row(
            ScreenLine(count == 1 ? holders.names[0] : "\(count) nodes"),
            .gap(span.lowerBound) + bar, ScreenLine(holders.layers.inclusiveText + word, .faint))
    }

    // MARK: requests

    private func chainRows(_ room: Int) -> [ScreenLine] {
        guard room > 0 else { return [] }
        guard !chains.isEmpty else { return [ScreenLine()] }
        let rest = chains.dropFirst(room).count { $0.phase != .ended }
        return chains.prefix(room).enumerated().map { index, chain in
            row(chain, label: index == room - 1 && rest > 0 ? "1 of \(rest + 1)" : "request")
        }
    }

    private func row(_ chain: MeshHistory.Chain, label: String) -> ScreenLine {
        let (note, isMoving): (String, Bool) =
            switch chain.phase {
            case .readingPrompt: ("reading prompt", true)
            case .responding(nil): ("responding", true)
            case .responding(0): ("waiting", false)
            case .responding(let rate?): (HealthScreen.speed(rate), true)
            case .ended: ("ended", false)
            }
        let tone: ScreenLine.Tone = chain.phase == .ended ? .faint : .plain
        var bar = ScreenLine()
        for stage in chain.stages {
            let span = span(of: stage.layers)
            bar = bar + .gap(span.lowerBound - bar.width)
            let width = span.upperBound - bar.width
            guard width > 0 else { continue }
            if width > 6 {
                if bar.width > 0 { bar = bar + .gap(1) }
                bar =
                    bar + ScreenLine(stage.name, tone).cut(to: width - 5, keepsEnd: true) + .gap(1)
            }
            let line = String(repeating: "─", count: span.upperBound - bar.width - 1) + "▸"
            bar = bar + ScreenLine(line, isMoving ? .flow : .faint)
        }
        return row(ScreenLine(label, tone), bar, ScreenLine(note, tone))
    }
}
