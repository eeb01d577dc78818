import Generating
import Identity
import MeshSession
import Primitives
import Wire

/// Draws the table of nodes. If it has too little room, it lists those that stand out and counts
/// the others.
struct NodeList {
    /// A node's condition, by how much it stands out.
    private enum Condition: String, CaseIterable {
        case offline, paused, working, ready
    }

    private let screen: HealthScreen
    private let hasSeveralVersions: Bool
    private let rows: [(name: String, condition: Condition, node: HealthReport.NodeLine?)]

    init(_ screen: HealthScreen) {
        self.screen = screen
        let nodes = screen.report.nodes
        hasSeveralVersions = nodes.contains { $0.software != nodes[0].software }
        let online = nodes.map { node -> (String, Condition, HealthReport.NodeLine?) in
            let state = node.state
            let isBusy = state.activeRequestCount > 0
            return (node.label, !state.isWorking ? .paused : isBusy ? .working : .ready, node)
        }
        rows = (online + screen.offlineNames.map { ($0, .offline, nil) }).sorted { $0.0 < $1.0 }
    }

    /// At most `height` lines, of which the first is blank.
    func lines(width: Int, height: Int) -> [ScreenLine] {
        guard height >= 2, !rows.isEmpty else { return [] }
        guard rows.count > height - 2 else { return [ScreenLine()] + table(rows.indices, width) }
        let ranked = Condition.allCases.flatMap { condition in
            rows.indices.filter { rows[$0].condition == condition }
        }
        let shown = ranked.prefix(max(0, height - 3))
        let rest = ranked.dropFirst(shown.count)
        let counts = Condition.allCases.reversed().compactMap { condition in
            let count = rest.count { rows[$0].condition == condition }
            let amount = count == rest.count && !shown.isEmpty ? "all" : "\(count)"
            return count == 0 ? nil : "\(amount) \(condition.rawValue)"
        }.joined(separator: ", ")
        guard !shown.isEmpty else {
            return [ScreenLine(), ScreenLine("Nodes  ", .strong) + ScreenLine(counts)]
        }
        return [ScreenLine()] + table(shown, width)
            + [ScreenLine("  and \(rest.count) more: \(counts)", .faint)]
    }

    /// Columns that don't fit are left out, from the right.
    private func table(_ indices: some Sequence<Int>, _ width: Int) -> [ScreenLine] {
        let header = ["state", "memory", "RTT"].map { ScreenLine($0, .faint) }
        let cells =
            [[ScreenLine("Nodes", .strong)] + header]
            + indices.map { index in
                let name = ScreenLine(rows[index].name).cut(to: width / 3, keepsEnd: true)
                return [.gap(2) + name] + details(of: rows[index].node)
            }
        // The least widths keep the columns still while their values change.
        let widths = [10, 10, 0, 7].enumerated().map { column, least in
            max(least, cells.map { $0[column].width }.max() ?? 0)
        }
        return cells.map { row in
            var line = row[0].fitted(to: widths[0])
            for column in 1..<row.count {
                let cell =
                    column < widths.count ? row[column].fitted(to: widths[column]) : row[column]
                guard line.width + 2 + cell.width <= width else { break }
                line = line + .gap(2) + cell
            }
            return line
        }
    }

    private func details(of node: HealthReport.NodeLine?) -> [ScreenLine] {
        guard let node else {
            return [ScreenLine("offline", .warning), ScreenLine(), ScreenLine()]
        }
        let (state, count) = (node.state, node.state.activeRequestCount)
        let word = count > 0 ? counted(count, "request") : "ready"
        let member = screen.memberNames[state.id]
        let notes: [String?] = [
            member.map { "member \($0)" }, node.region.isEmpty ? nil : node.region,
            hasSeveralVersions ? "version \(node.software?.description ?? "unknown")" : nil,
            node.isOpen == false ? "behind NAT" : nil,
            node.uplink.map { "uplink " + LinkText.rate($0.bytesPerSecond) },
            node.uplink?.lossPerMillion.map { "loss " + LinkText.loss(perMillion: $0) },
        ]
        let cells = [
            state.isWorking ? ScreenLine(word) : ScreenLine(state.presence.word, .warning),
            ScreenLine(
                screen.report.memory(used: state.memoryUsedMebibytes, of: state.memoryMebibytes)),
            ScreenLine(node.roundTrip.map { decimal($0.seconds * 1_000, 0) + " ms" } ?? "-"),
        ]
        return cells + notes.compactMap(\.self).map { ScreenLine($0, .faint) }
    }
}
