import Checkpoints
import Downloads
import Glibc
import JSON
import Membership
import MeshSession
import ModelManagement
import ModelMeasurement
import Placement
import Platform
import Primitives
import Store

/// `bored model plan`: predicts whether a model fits the mesh and how fast it would run.
enum PlanCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model plan", "check whether a model fits the mesh, before downloading it",
        operands: "SOURCE", operandCount: 1...1,
        options: OptionSpecification.joined(
            [
                .peers, .swarm, .data, .projector, .textOnly, .compatible,
                .init(.alone, .flag, "plan for this computer only, without a mesh"),
                .init(
                    .memory, .value("SIZE"),
                    "this computer's memory for weights if no node runs (default: 75% of RAM)"),
                .init(
                    .wait, .value("SECONDS"), "how long to wait for a first response",
                    standard: "5"),
            ],
            [.threads, .kernel, .config, .json]),
        notes: [
            "SOURCE is a name for bored pull, a GGUF file, a safetensors directory or a",
            "stored model. Only headers are read. For a repository with several quantizations,",
            "all are compared and one is recommended. Speeds are estimates.",
            "exit codes: 0 the model fits, 1 it does not fit or cannot run, 2 the model or the",
            "mesh could not be reached.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let probe = SpeedProbe(
            kernels: try settings.kernels(),
            pool: try ThreadPool(threadCount: try settings.threadCount()))
        let found: PlanCandidates
        let mesh: MeshCapacity
        do {
            found = try candidates(settings.operands[0], settings)
            mesh = try settings.meshCapacity(
                isAlone: found.models.isEmpty || settings.flag(.alone),
                stored: found.models.first?.digest)
        } catch let error as CommandError where error.exitCode == 1 {
            throw CommandError(error.description, exitCode: 2)
        } catch ModelManagementError.noResponse(let peers) {
            throw CommandError(noResponseFrom: peers, exitCode: 2)
        } catch let error as DownloadError {
            throw CommandError(error.description, exitCode: 2)
        }
        let reports = try found.models.map { try ModelPlan($0, on: mesh, measure: probe.speed) }
        guard let best = QuantizationOption.best(of: reports.map(\.option)) else {
            let refusal = found.refusals[0]
            if settings.wantsJSON { Console.line(object(refusal).text) }
            throw CommandError("\(refusal.source) can't be used here. \(refusal.reason)")
        }
        if reports[best].model.isTooLargeToCopy {
            ImportPrinter.show(.tooLargeToCopy(byteCount: reports[best].model.pieceByteCounts[0]))
        }
        let store = try? settings.askedStore()
        if settings.wantsJSON {
            Console.line(json(reports[best], among: reports, found, store).text)
        } else {
            for line in lines(reports[best], among: reports, found, store) { Console.line(line) }
        }
        return reports[best].placement.fits ? 0 : 1
    }

    private static func candidates(_ word: String, _ settings: Settings) throws -> PlanCandidates {
        let options = try ImportOptions(settings)
        if word.contains("/"), !ModelReference.isFile(word), !ModelFiles.isThere(word) {
            return try PlanCandidates(remote: word, options: options, environment: environmentValue)
            {
                if case .readingHeaders = $0, settings.wantsJSON { return }
                ImportPrinter.show($0)
            }
        }
        try settings.copyManifestFromFleet(word)
        return try PlanCandidates(local: word) {
            switch try ModelSource.open(word, settings) {
            case .stored(let model, let store): try PlannedModel(model, in: store)
            case .checkpoint(let checkpoint, let path):
                try PlannedModel(checkpoint, at: path, options: options, notify: ImportPrinter.show)
            }
        }
    }

    private static func lines(
        _ best: ModelPlan, among all: [ModelPlan], _ found: PlanCandidates, _ store: ModelStore?
    ) -> [String] {
        let plan = best.lines(downloadRate: found.downloadRate, store: store)
        guard all.count + found.refusals.count > 1 else { return plan }
        let refused = found.refusals.map { refusal in
            TerminalText.shown(
                "\(ModelPlan.selector(of: refusal.source)) can't be used here. \(refusal.reason)")
        }
        let source = TerminalText.shown(best.model.source)
        let advice =
            best.placement.fits
            ? "Recommended: bored pull \(source)" : "None fits. The closest is \(source)."
        let table = columns([ModelPlan.comparisonHeader] + all.map(\.comparisonRow))
        return table + refused + ["", advice] + secondChoice(to: best, among: all) + [""] + plan
    }

    private static func secondChoice(to best: ModelPlan, among all: [ModelPlan]) -> [String] {
        guard let speed = best.speed?.generation else { return [] }
        guard !best.option.isLossy else {
            return [
                "It has fewer than four bits per weight, so a smaller model may respond better."
            ]
        }
        let faster = all.filter { $0.speed?.generation ?? 0 >= 1.25 * speed }.max {
            $0.option.bitsPerWeight < $1.option.bitsPerWeight
        }
        guard speed < QuantizationOption.comfortableSpeed, let faster else { return [] }
        return [
            "Faster, with worse responses: bored pull \(TerminalText.shown(faster.model.source))"
        ]
    }

    private static func json(
        _ best: ModelPlan, among all: [ModelPlan], _ found: PlanCandidates, _ store: ModelStore?
    ) -> JSONLine {
        var line = best.json(downloadRate: found.downloadRate, store: store)
        guard all.count + found.refusals.count > 1 else { return line }
        if best.placement.fits { line.add("recommended", best.model.source) }
        let plans = all.map { $0.json(downloadRate: found.downloadRate, store: store) }
        line.add("quantisations", plans + found.refusals.map(object))
        return line
    }

    private static func object(_ refusal: PlanCandidates.Refusal) -> JSONLine {
        var line = JSONLine()
        line.add("source", refusal.source)
        line.add("fits", false)
        line.add("error", refusal.reason)
        return line
    }
}

extension Settings {
    /// The nodes that could hold a new model: the mesh's, or this computer if it knows no peer.
    func meshCapacity(isAlone: Bool, stored: Digest? = nil) throws -> MeshCapacity {
        let memory =
            try byteCount(.memory)
            ?? Int(clamping: MemoryBudget.ceiling(of: MachineMemory.byteCount))
        guard !isAlone else { return MeshCapacity(localMemoryByteCount: memory) }
        let contacts: BootstrapPeers
        do {
            contacts = try bootstrapPeers(try? dataDirectory())
        } catch is CommandError where mesh.peers.isEmpty {
            return MeshCapacity(localMemoryByteCount: memory)
        }
        // The client node catches these signals, which must still end the command afterward.
        let actions = [SIGINT, SIGTERM, SIGHUP].map(SignalAction.init)
        defer { for action in actions { action.restore() } }
        return try MeshCapacity(
            surveying: try joinMesh(through: contacts.addresses, isObserver: true),
            through: contacts, timeout: try seconds(.wait), localMemoryByteCount: memory,
            stored: stored, localNode: (try? dataDirectory()).flatMap(askedNode)?.id)
    }
}

/// A signal's handler at one moment, saved so that it can be reinstalled.
private struct SignalAction {
    let restore: () -> Void

    init(_ number: Int32) {
        // Both calls use only this local variable, which the closure keeps alive.
        var action = sigaction()
        unsafe sigaction(number, nil, &action)
        restore = { unsafe sigaction(number, &action, nil) }
    }
}
