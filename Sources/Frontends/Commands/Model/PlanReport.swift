import Downloads
import Generating
import JSON
import ModelManagement
import Platform
import Presence
import Primitives
import Store
import Transformers

/// Formats the plan of one model on a mesh as text or JSON.
extension ModelPlan {
    private var layerCount: Int { model.outline.shape.layerCount }

    // MARK: Text

    /// Says whether a model fits, and if not, how much memory is missing and how to get it.
    var verdict: String {
        guard !model.outline.shape.isDraftHead else {
            return "This is a draft head. A client runs it beside the model that it drafts for."
        }
        let place = isAlone ? "on this computer alone" : "this mesh"
        let nodes = counted(outdatedCount, "node")
        let outdated =
            if model.outline.manifestVersion >= 5 {
                " The model is too new for \(nodes). Upgrade to use them."
            } else if model.outline.visionByteCount > 0 {
                " Models with a vision encoder are too new for \(nodes). "
                    + "Upgrade, or import the model with --text-only."
            } else {
                " The model's weight formats are too new for \(nodes). "
                    + "Upgrade, or import the model with --compatible."
            }
        var offer =
            "Its layers need \(sizeText(byteCount(of: 0..<layerCount))), and "
            + (isAlone ? "a node here would offer" : "the mesh offers")
            + " \(sizeText(offeredByteCount))"
            + (isAlone ? "." : " on \(counted(nodeCount, "node")).")
        if outdatedCount > 0 { offer += outdated }
        if lacksLayers { offer += " Some layers are stored on no running node: see bored status." }
        if !offlineNames.isEmpty {
            offer += " Offline, and not counted: \(offlineNames.joined(separator: ", "))."
        }
        if placement.fits,
            placement.stages.contains(where: { $0.node.id != nil && $0.node.name == nil })
        {
            offer +=
                " Nodes that are shown by ID load it only if it is in their --model list. To have "
                + "your own computers load it on demand, pool them with bored invite."
        }
        guard !placement.fits else { return "The model fits \(place). \(offer)" }
        return
            "The model does not fit \(place): \(sizeText(placement.missingByteCount)) of memory is "
            + "missing. \(offer) Add a computer, offer more with "
            + "\(Installation.command(setting: "--memory SIZE")), or choose a "
            + "smaller model." + (diskOffer.map { " " + text($0) } ?? "")
    }

    private func text(_ offer: DiskOffer) -> String {
        let speed = offer.speed.map {
            ", at about \(Self.text($0.generation)) tokens/s if SSDs read "
                + "\(decimal(DiskOffer.bytesPerSecond / 1e9, 1)) GB/s"
        }
        return "It still runs with some of its experts read from disk\(speed ?? ""). For that, "
            + (isAlone ? "the node" : "each node")
            + " needs \(Installation.command(setting: "--expert-memory \(offer.percent)")) or less."
    }

    /// The lines that describe a model's plan to the user.
    ///
    /// - Parameter downloadRate: the measured download speed in bytes per second, if any.
    func lines(downloadRate: Double?, store: ModelStore?) -> [String] {
        var rows = [
            ["model", TerminalText.shown(model.source)],
            [
                "architecture",
                "\(model.outline.shape.architecture.name), \(counted(layerCount, "layer")), "
                    + model.outline.quantisation,
            ],
        ]
        if let remote = model.remote { rows.append(["download", text(remote, downloadRate)]) }
        rows.append(
            [
                "size after import",
                "\(sizeText(model.byteCount)), of which a client needs "
                    + "\(sizeText(model.pieceByteCounts[0])) for the embedding and head",
            ])
        if model.outline.visionByteCount > 0 {
            let size = sizeText(model.outline.visionByteCount)
            rows.append(["vision encoder", "\(size), which a client needs for images"])
        }
        if let count = usableContextLength {
            let whole = model.outline.shape.contextLength
            let part = count < whole ? "about \(count) of the model's \(whole)" : "all \(whole)"
            rows.append(["context", "memory for \(part) tokens"])
        }
        if let speed {
            let prompt = "for \(ModelWorkload.promptTokenCount) tokens"
            rows.append(["prompt", "about \(Self.text(speed.prompt)) tokens/s \(prompt)"])
            rows.append(["generation", "about \(Self.text(speed.generation)) tokens/s"])
        }
        if let (generation, count) = group {
            rows.append([
                "tensor parallel",
                "about \(Self.text(generation)) tokens/s if \(count) computers share a cable",
            ])
        }
        if let (drafter, speedup) = drafter(in: store), speedup >= 1.1 {
            rows.append([
                "with drafts", "about \(decimal(speedup, 1)) times as fast, " + text(drafter),
            ])
        }
        let width = Terminal.columnCount() ?? .max
        let lines = columns(rows) + [""] + TextLines.wrap(verdict, width: width)
        return isAlone || placement.stages.isEmpty ? lines : lines + [""] + columns(stageRows)
    }

    private func text(_ drafter: SuitableDrafter) -> String {
        let name = TerminalText.shown(drafter.name)
        if drafter.isHead {
            return (drafter.origin == .stored ? "from " : "after bored pull ") + name
                + (isAlone ? "" : ", with --alone")
        }
        // On one computer, a draft model is used only on request.
        let isNamed = isAlone || nodeCount == 1
        return switch drafter.origin {
        case .mtpLayer: "from the model's MTP layer"
        case .stored: isNamed ? "with --draft \(shellQuoted(name))" : "from \(name)"
        case .published: "after bored pull \(name)" + (isNamed ? ", with --draft" : "")
        }
    }

    private func text(_ remote: RemoteModel, _ rate: Double?) -> String {
        let byteCount = remote.missingByteCount
        guard byteCount > 0 else { return "none, because another tool has the files" }
        let time = durationText(seconds: Self.seconds(toDownload: byteCount, at: rate))
        return "\(sizeText(byteCount)), about \(time) at \(rate == nil ? "an assumed " : "")"
            + LinkText.rate(Int(rate ?? Self.assumedDownloadRate))
    }

    private var stageRows: [[String]] {
        var rows = [["node", "layers", "memory", "notes"]]
        for stage in placement.stages {
            let (node, byteCount) = (stage.node, byteCount(of: stage.layers))
            var notes = node.busyReason.map { ["busy now (\($0))"] } ?? []
            if readsExperts(stage) { notes.append("reads experts from disk") }
            if displacesOthers(stage) { notes.append("must unload other models") }
            if node.bytesPerSecond == nil, !node.isLocal, speed != nil {
                notes.append("speed assumed")
            }
            rows.append(
                [
                    node.name ?? String(node.id?.prefix(8) ?? ""), Self.text(stage.layers),
                    "\(sizeText(byteCount)) of \(sizeText(node.memoryByteCount))",
                    notes.isEmpty ? "-" : notes.joined(separator: ", "),
                ])
        }
        guard !placement.fits else { return rows }
        let missing = (placement.stages.last?.layers.upperBound ?? 0)..<layerCount
        return rows + [
            ["none", Self.text(missing), sizeText(placement.missingByteCount), "missing"]
        ]
    }

    /// The heading of the table that compares a repository's quantizations.
    static let comparisonHeader = [
        "quantization", "download", "after import", "fits", "prompt/s", "tokens/s",
    ]

    /// A model's row in the table that compares a repository's quantizations.
    var comparisonRow: [String] {
        [
            Self.selector(of: model.source), sizeText(model.remote?.byteCount ?? 0),
            sizeText(model.byteCount),
            placement.fits ? "yes" : "\(sizeText(placement.missingByteCount)) short",
            speed.map { Self.text($0.prompt) } ?? "-",
            speed.map { Self.text($0.generation) } ?? "-",
        ]
    }

    /// The quantization or file name that follows the repository in a model's address.
    static func selector(of source: String) -> String {
        TerminalText.shown(String(source.split(separator: ":").last ?? ""))
    }

    private static func text(_ speed: Double) -> String { decimal(speed, speed < 10 ? 1 : 0) }

    private static func text(_ layers: Range<Int>) -> String {
        "\(layers.lowerBound)" + (layers.count > 1 ? "-\(layers.upperBound - 1)" : "")
    }

    /// The download speed that is assumed if none could be measured: 100 Mbit/s.
    private static let assumedDownloadRate = 12.5e6

    private static func seconds(toDownload byteCount: Int, at rate: Double?) -> Int {
        Int(min(1e9, (Double(byteCount) / (rate ?? assumedDownloadRate)).rounded(.up)))
    }

    // MARK: JSON

    /// A model's plan as `bored model plan --json` prints it.
    ///
    /// - Parameter downloadRate: the measured download speed in bytes per second, if any.
    func json(downloadRate: Double?, store: ModelStore?) -> JSONLine {
        var line = JSONLine()
        line.add("source", model.source)
        line.add("fits", placement.fits)
        line.add("architecture", model.outline.shape.architecture.name)
        line.add("quantisation", model.outline.quantisation)
        line.add("layers", layerCount)
        line.add("bytes", model.byteCount)
        line.add("endsBytes", model.pieceByteCounts[0])
        if model.outline.visionByteCount > 0 {
            line.add("visionEncoderBytes", model.outline.visionByteCount)
        }
        line.add("neededBytes", byteCount(of: 0..<layerCount))
        line.add("offeredBytes", offeredByteCount)
        line.add("missingBytes", placement.missingByteCount)
        line.add("alone", isAlone)
        if let usableContextLength { line.add("usableContextLength", usableContextLength) }
        if let byteCount = model.remote?.missingByteCount {
            line.add("downloadBytes", byteCount)
            line.add("downloadSeconds", Self.seconds(toDownload: byteCount, at: downloadRate))
            line.add("downloadMeasured", downloadRate != nil)
        }
        if let speed {
            line.add("promptTokensPerSecond", speed.prompt)
            line.add("tokensPerSecond", speed.generation)
        }
        if let (generation, count) = group {
            var object = JSONLine()
            object.add("tokensPerSecond", generation)
            object.add("computers", count)
            line.add("tensorParallel", raw: object.text)
        }
        if let (drafter, speedup) = drafter(in: store) {
            var object = JSONLine()
            object.add("name", drafter.name)
            object.add("origin", drafter.origin.rawValue)
            object.add("speedup", speedup)
            line.add("drafter", raw: object.text)
        }
        if let diskOffer {
            var offer = JSONLine()
            offer.add("expertMemory", diskOffer.percent)
            if let speed = diskOffer.speed {
                offer.add("promptTokensPerSecond", speed.prompt)
                offer.add("tokensPerSecond", speed.generation)
            }
            line.add("fromDisk", raw: offer.text)
        }
        line.add("stages", placement.stages.map(object))
        return line
    }

    private func object(_ stage: MeshPlan.Stage) -> JSONLine {
        var object = JSONLine()
        if let id = stage.node.id { object.add("node", id) }
        if let name = stage.node.name { object.add("name", name) }
        object.add("layers", [stage.layers.lowerBound, stage.layers.upperBound])
        object.add("bytes", byteCount(of: stage.layers))
        object.add("offeredBytes", stage.node.memoryByteCount)
        object.add("busy", stage.node.busyReason != nil)
        object.add("unloadsOthers", displacesOthers(stage))
        object.add("speedMeasured", stage.node.id == nil || stage.node.bytesPerSecond != nil)
        return object
    }
}
