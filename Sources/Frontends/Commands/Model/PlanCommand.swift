import Checkpoints
import Downloads
import JSON
import Platform
import Primitives
import Store

/// `bored model plan`: predicts whether a model fits the mesh and how fast it would run.
enum PlanCommand: Command {
    static let specification = CommandSpecification(
        "model plan", "check whether a model fits the mesh, before downloading it",
        operands: "SOURCE", operandCount: 1...1,
        options: OptionSpecification.joined(
            [
                .peers, .swarm, .data, .projector, .textOnly, .compatible,
                .init("alone", .flag, "plan for this computer only, without a mesh"),
                .init(
                    "memory", .value("SIZE"),
                    "this computer's memory for weights if no node runs (default: half of RAM)"),
                .init(
                    "wait", .value("SECONDS"), "how long to wait for a first response",
                    standard: "5"),
            ], OptionSpecification.ways.filter { $0.name == "no-local-discovery" },
            [.threads, .kernel, .config, .json]),
        notes: [
            "example: bored model plan Qwen/Qwen3-4B-GGUF",
            "SOURCE is a name for bored model get, a GGUF file, a safetensors directory or a",
            "stored model. Only headers are read. For a repository with several quantizations,",
            "all are compared and one is recommended. Speeds are estimates.",
            "exit codes: 0 the model fits, 1 it does not fit or cannot run, 2 the model or the",
            "mesh could not be reached.",
        ])

    /// A model that this program cannot run, and the reason.
    private struct Refusal {
        var source: String
        var reason: String
    }

    /// The models that a SOURCE argument names, and the download speed measured while reading them.
    private struct Candidates {
        var models: [PlannedModel] = []
        var refusals: [Refusal] = []
        var downloadRate: Double?
    }

    static func run(_ settings: Settings) throws -> Int32 {
        let probe = try SpeedProbe(settings)
        let found: Candidates
        let mesh: MeshCapacity
        do {
            found = try candidates(settings.operands[0], settings)
            mesh = try found.models.isEmpty ? MeshCapacity(alone: settings) : MeshCapacity(settings)
        } catch let error as CommandError where error.exitCode == 1 {
            throw CommandError(error.description, exitCode: 2)
        } catch let error as DownloadError {
            throw CommandError(error.description, exitCode: 2)
        }
        let reports = try found.models.map { try PlanReport($0, on: mesh, settings, probe: probe) }
        guard let best = QuantizationOption.best(of: reports.map(\.option)) else {
            let refusal = found.refusals[0]
            if settings.wantsJSON { Console.line(object(refusal).text) }
            throw CommandError("\(refusal.source) can't be used here. \(refusal.reason)")
        }
        if settings.wantsJSON {
            Console.line(json(reports[best], among: reports, found).text)
        } else {
            for line in lines(reports[best], among: reports, found) { Console.line(line) }
        }
        return reports[best].plan.fits ? 0 : 1
    }

    private static func candidates(_ word: String, _ settings: Settings) throws -> Candidates {
        var found = Candidates()
        let vision = try VisionOptions(settings)
        guard word.contains("/"), !GetCommand.isFile(word), !ModelFiles.isThere(word) else {
            do {
                found.models = [try PlannedModel(try ModelSource.open(word, settings), settings)]
            } catch let error as DataError {
                found.refusals = [Refusal(source: word, reason: "\(error)")]
            }
            return found
        }
        // Inspecting a model writes no files, so the download needs no directory.
        let hub = try ModelDownload(into: "", environment: environmentValue, now: SystemClock.now) {
            if case .note(let sentence) = $0 { Console.note(sentence) }
            return true
        }
        hub.projectorChoice = vision.projectorChoice
        var firstReason: String?
        let remotes = try hub.find(word, allQuantizations: true)
        if remotes.count > 1, !settings.wantsJSON {
            Console.note("(reading the headers of \(remotes.count) quantizations)")
        }
        for remote in remotes {
            do {
                let (model, reason) = try vision.plan(remote, with: hub, settings)
                found.models.append(model)
                firstReason = firstReason ?? reason
            } catch let error where !(error is DownloadError) {
                found.refusals.append(Refusal(source: remote.source, reason: "\(error)"))
            }
        }
        VisionOptions.tell(firstReason)
        found.downloadRate = hub.headerBytesPerSecond
        return found
    }

    private static func lines(_ best: PlanReport, among all: [PlanReport], _ found: Candidates)
        -> [String]
    {
        let plan = best.lines(downloadRate: found.downloadRate)
        guard all.count + found.refusals.count > 1 else { return plan }
        let refused = found.refusals.map { refusal in
            TerminalText.shown(
                "\(PlanReport.selector(of: refusal.source)) can't be used here. \(refusal.reason)")
        }
        let source = TerminalText.shown(best.model.source)
        let advice =
            best.plan.fits
            ? "Recommended: bored model get \(source)" : "None fits. The closest is \(source)."
        let table = columns([PlanReport.comparisonHeader] + all.map(\.comparisonRow))
        return table + refused + ["", advice, ""] + plan
    }

    private static func json(_ best: PlanReport, among all: [PlanReport], _ found: Candidates)
        -> JSONLine
    {
        var line = best.json(downloadRate: found.downloadRate)
        guard all.count + found.refusals.count > 1 else { return line }
        if best.plan.fits { line.add("recommended", best.model.source) }
        let plans = all.map { $0.json(downloadRate: found.downloadRate) }
        line.add("quantisations", plans + found.refusals.map(object))
        return line
    }

    private static func object(_ refusal: Refusal) -> JSONLine {
        var line = JSONLine()
        line.add("source", refusal.source)
        line.add("fits", false)
        line.add("error", refusal.reason)
        return line
    }
}
