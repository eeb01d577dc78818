import Circle
import Generating
import Identity
import MeshSession
import Primitives
import Wire

/// Formats the nodes and models of a `bored health` report as a table for pipes and files.
extension HealthReport {
    var table: String { table(names: [:]) }

    /// Formats a mesh health report, with a column for fleet member names if any is given.
    ///
    /// - Parameter answeredHere: The incomplete models that this computer runs by itself.
    func table(names: [NodeID: String], answeredHere: Set<Digest> = [], fleet: FleetReport? = nil)
        -> String
    {
        let count = max(nodeCountEstimate, nodes.count)
        var lines = ["nodes seen: \(nodes.count), idle: \(idleCount)"]
        if count > nodes.count { lines[0] += ", about \(count) in the swarm" }
        lines.append("")
        var rows = [["node", "presence", "layers", "requests", "memory", "us/layer", "RTT"]]
        rows += nodes.map(row)
        // Uplink figures do not exist between nodes on the same local network.
        if nodes.contains(where: { $0.uplink != nil }) {
            rows = zip(rows, [["uplink", "loss"]] + nodes.map(uplinkCells)).map { $0 + $1 }
        }
        if !names.isEmpty {
            rows = zip(rows, ["member"] + nodes.map { names[$0.state.id] ?? "-" }).map { $0 + [$1] }
        }
        lines += columns(rows)
        let width = Terminal.columnCount() ?? .max
        lines += [""] + versionLines.flatMap { TextLines.wrap($0, width: width, indent: 2) }
        let hiddenCount = nodes.count { $0.isOpen == false }
        if hiddenCount > 0 {
            let sentence =
                "Behind NAT or a firewall: \(hiddenCount) of these nodes. Peers connect to them "
                + "through a relay first. Run bored presence on such a node for the cause and "
                + "a fix, or bored status in a curated swarm."
            lines += [""] + TextLines.wrap(sentence, width: width, indent: 0)
        }
        for model in models {
            lines.append("")
            lines += describe(model, isAnsweredHere: answeredHere.contains(model.digest), fleet)
                .flatMap { TextLines.wrap($0, width: width, indent: 2) }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// One line for each program version in the mesh, with the nodes that run it.
    private var versionLines: [String] {
        let groups = Dictionary(grouping: nodes) { $0.software?.description ?? "unknown" }
        return groups.sorted { $0.key < $1.key }.map { version, members in
            let names = members.map { $0.name ?? $0.state.id.short }.joined(separator: ", ")
            return "version \(version): \(groups.count == 1 ? "all nodes" : names)"
        }
    }

    private func row(_ line: NodeLine) -> [String] {
        let state = line.state
        let ready = state.holdings.filter { !$0.layers.isEmpty }.map { name($0) }
        let coming = state.pending.filter { !$0.layers.isEmpty }.map { name($0) + " loading" }
        let layers = (ready + coming).joined(separator: ", ")
        return [
            [state.id.short, line.region, line.name ?? ""].filter { !$0.isEmpty }
                .joined(separator: " "),
            state.presence.word, layers.isEmpty ? "-" : layers, "\(state.activeRequestCount)",
            memory(used: state.memoryUsedMebibytes, of: state.memoryMebibytes),
            state.layerMicroseconds == 0 ? "-" : "\(state.layerMicroseconds)",
            line.roundTrip.map { decimal($0.seconds * 1_000, 1) + " ms" } ?? "-",
        ]
    }

    private func uplinkCells(_ line: NodeLine) -> [String] {
        [
            line.uplink.map { LinkText.rate($0.bytesPerSecond) } ?? "-",
            line.uplink?.lossPerMillion.map(LinkText.loss) ?? "-",
        ]
    }

    /// Formats a node's used and total memory in the unit of the total, as in `0.3 of 11.8 GiB`.
    func memory(used: some BinaryInteger, of whole: some BinaryInteger) -> String {
        let isLarge = whole >= 1_024
        let (unit, digits) = isLarge ? (1_024.0, 1) : (1, 0)
        return decimal(Double(used) / unit, digits) + " of " + decimal(Double(whole) / unit, digits)
            + (isLarge ? " GiB" : " MiB")
    }

    /// Formats the layers that a node holds, prefixed with the model's name if there are several
    /// models.
    private func name(_ holding: Holding) -> String {
        let layers = list(Array(holding.layers.range))
        guard models.count != 1 else { return layers }
        let model = models.first { $0.digest == holding.model }?.name ?? holding.model.short
        return "\(model) \(layers)"
    }

    private func describe(_ model: ModelLine, isAnsweredHere: Bool, _ fleet: FleetReport?)
        -> [String]
    {
        let layerCount = counted(model.holderCounts.count, "layer")
        let title = "\(TerminalText.shown(model.name)) (\(model.digest.short)), \(layerCount):"
        if model.needsNoHolders { return ["\(title) embeds or reranks, and needs no loading"] }
        let listed = fleet?.models.first { $0.about.model == model.digest }
        // What a node has loaded only for its own computer is missing from the mesh.
        let isLoadedHere = isAnsweredHere && listed?.isLoaded == true
        if let listed, !model.missing.isEmpty, !listed.isFault, !isLoadedHere {
            return [
                "\(title) not loaded; \(listed.obstacle?.reason ?? "the next request loads it")"
            ]
        }
        if isAnsweredHere {
            return [
                "\(title) \(Terminal.styled("answered by this computer", .good)); no idle node "
                    + "offers layers \(list(model.missing)) to other computers"
            ]
        }
        if !model.missing.isEmpty {
            let missing = Terminal.styled("MISSING", .fault)
            return [
                "\(title) \(missing) layers \(list(model.missing)), so the mesh cannot run it"
            ]
        }
        guard !model.atRisk.isEmpty else {
            return [
                "\(title) complete, every layer on at least \(model.holderCounts.min() ?? 0) nodes"
            ]
        }
        // One copy is normal at home.
        if fleet?.snapshot.omittedCount == 0 {
            return ["\(title) complete; with one holder: layers \(list(model.atRisk))"]
        }
        let atRisk = Terminal.styled("at risk", .warning)
        return ["\(title) complete; \(atRisk), with only one holder: layers \(list(model.atRisk))"]
    }

    /// Formats layers as inclusive ranges, such as `0-3, 7`.
    func list(_ layers: [Int]) -> String {
        var runs: [ClosedRange<Int>] = []
        for layer in layers {
            if let last = runs.last, last.upperBound == layer - 1 {
                runs[runs.count - 1] = last.lowerBound...layer
            } else {
                runs.append(layer...layer)
            }
        }
        return runs.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
            .joined(separator: ", ")
    }
}
