import Adapters
import Datasets
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import TaskRunning
import Tasks
import TextInput
import Training
import Wire

/// `bored train`: fine-tunes a model with LoRA, on the mesh or on this computer.
enum TrainCommand: Command {
    private static let usual = TrainingSettings()

    private static let dataOptions: [OptionSpecification] = [
        .files(
            .examples,
            "chats, instructions or texts to learn, as JSON lines, JSON, CSV, TSV, Parquet or "
                + "plain text; one or more files or directories"),
        .files(
            .validation,
            "examples that only measure progress, instead of --held-out"),
        .init(
            .column, .list("FIELD=NAME"),
            "read the column NAME as " + Dataset.Options.fields.joined(separator: ", ")
                + ", and no others"),
        .init(.dryRun, .flag, "check the examples, show what would be learned, and stop"),
        .init(.output, .value("DIR"), "write the adapter, its loss curve and checkpoints to DIR"),
        .init(
            .format, .value("NAME"),
            "format of the examples: "
                + DatasetFormat.allCases.map(\.rawValue).joined(separator: ", ")
                + " (default: detected)"),
        .init(
            .maxLength, .value("N"),
            "tokens in one example (default: 2048, or the model's context length if less)"),
        .init(.skipBadLines, .flag, "train without the lines that can't be used"),
        .init(
            .heldOut, .value("N"),
            "examples that only measure progress (default: 5 %, but at most 32)"),
    ]

    private static let runOptions: [OptionSpecification] = [
        .init(.steps, .value("N"), "optimizer steps to take, instead of --epochs"),
        .init(.epochs, .value("N"), "passes over the examples (default: 2)"),
        .init(.batchSize, .value("N"), "examples in each step", standard: "\(usual.batchSize)"),
        .init(
            .learningRate, .value("RATE"), "peak learning rate", standard: "\(usual.learningRate)"
        ),
        .init(.adapter, .value("PATH"), "continue from this adapter, with its rank and targets"),
        .init(.rank, .value("N"), "rank of the adapter's matrices", standard: "\(usual.rank)"),
        .init(.alpha, .value("N"), "LoRA's alpha (default: twice the rank)"),
        .init(
            .targets, .value("LIST"),
            "projections to adapt, such as q_proj,v_proj (default: all seven)"),
        .init(.seed, .value("N"), "seed for the initial adapter and the order", standard: "0"),
        .init(
            .tasks, .value("N"),
            "tasks in each step, and so the most cores that can help (default: 4, or the batch "
                + "size if less)"),
        .init(
            .localSteps, .value("N"),
            "steps that a task takes by itself; more save traffic, but learn less", standard: "1"),
        .init(.peersOnly, .flag, "leave the computing to other nodes"),
    ]

    static let specification = CommandSpecification(
        "train", "fine-tune a model on your examples, with LoRA", operands: "MODEL",
        operandCount: 1...1,
        options: OptionSpecification.joined(
            dataOptions, runOptions, SequenceClient.options, [.detach, .json]),
        notes: [
            "MODEL is a stored model, a GGUF file or a safetensors directory. The nodes of your",
            "mesh share the work, and can read the examples. The adapter is the same whichever",
            "nodes take part. To resume, run the same command again.",
            "exit codes: 0 done, 1 failed, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try ListedRun.perform(settings) { listed in
            try settings.reportingErrorsAsJSON { try train(settings, listed) }
        }
    }

    private static func train(_ settings: Settings, _ listed: ListedRun) throws -> Int32 {
        let (output, isDryRun) = (settings.string(.output) ?? "", settings.flag(.dryRun))
        let examples = settings.list(.examples)
        guard !examples.isEmpty, !examples.contains(""), !output.isEmpty || isDryRun
        else { throw UsageError("bored train needs --examples FILE and --output DIR.") }
        if !output.isEmpty {
            try InputPaths.check(output: output, isOutside: examples + settings.list(.validation))
        }
        let wanted = try settings.training()
        _ = try settings.check()
        let local = try ServiceOptions.session(settings)
        let pools = TaskPools(local)
        _ = try settings.isPeersOnly(pools)
        let job = try TrainingJob(settings, wanted, examples: examples, local: local)
        guard !isDryRun else {
            try TrainingDirectory.check(output, for: job)
            Console.note("(would take \(counted(job.plan.stepCount, "step")); nothing was trained)")
            return 0
        }
        let directory = try TrainingDirectory(output, for: job)
        var saved = try directory.savedState()
        let authorship = AuthorshipLog(for: directory.path)
        if saved == nil {
            directory.discardBest(unlessAt: settings.string(.adapter))
            authorship.remove()
        }
        func requireHonestWork() throws {
            guard
                try !authorship.recalled(by: settings.convictions(besides: pools.convictions))
                    .isEmpty
            else { return }
            throw CommandError(
                "A node has signed a wrong result, and its unchecked gradients are in this run. "
                    + "Train again with another --output, and with --check twice if this recurs.")
        }
        try requireHonestWork()
        var run = TrainingRun(job, resuming: saved.take())
        try listed.begin(.training, name: job.manifest.name, output: output)
        var printer = TrainingPrinter(
            job, run.state, output: directory.path, wantsJSON: settings.wantsJSON,
            status: listed.status)
        if !run.isComplete {
            let workers = try workers(for: job, pools, settings)
            defer {
                workers.close()
                pools.leave()
            }
            workers.noteAuthorship = { origin in
                // Nothing replaces a gradient, so each needs a key of its own.
                try authorship.add([hexadecimal(SystemEntropy.bytes(8))], origin)
            }
            do {
                try follow(&run, on: workers, directory, listed, &printer, requireHonestWork)
                try requireHonestWork()
            } catch let error as TrainingError {
                throw CommandError(error, of: job, run.state, usedPeers: printer.hasUsedPeers)
            }
        }
        printer.finish(
            run.state, hash: try directory.save(run.state.adapter), bestPath: directory.bestPath)
        return 0
    }

    private static func workers(for job: TrainingJob, _ pools: TaskPools, _ settings: Settings)
        throws -> TrainingWorkers
    {
        let isOnMesh = try pools.joinIfAllowed {
            var session = try ServiceOptions.session(settings)
            try ServiceOptions.addPeerSearch(to: &session, settings)
            session.loop.node.neighbourhoodLimit = Limits.jobWorkerCount
            return session
        }
        if !isOnMesh, !settings.flag(.alone) { Console.note("(training on this computer only)") }
        let workers = try pools.open(for: job, isPeersOnly: settings.flag(.peersOnly))
        workers.waitsForNodes = !settings.isSet(.wait)
        return workers
    }

    /// Runs the remaining rounds and shows their progress, until a signal arrives.
    private static func follow(
        _ run: inout TrainingRun, on workers: TrainingWorkers, _ directory: TrainingDirectory,
        _ listed: ListedRun, _ printer: inout TrainingPrinter,
        _ requireHonestWork: () throws -> Void
    ) throws {
        let signals = try SignalPipe()
        defer { printer.clear() }
        try run.run(on: workers, storage: directory, now: SystemClock.now) { event, state in
            switch event {
            case .waiting:
                guard signals.take() == nil, !listed.isCanceled else {
                    throw CommandError(
                        "Interrupted after step \(state.step). Run the same command to resume.",
                        exitCode: 130)
                }
                printer.show(state, isStalled: workers.isStalled)
            case .measuredHeldOutLoss: printer.measured(state)
            case .stepped(let tasks, let workers):
                printer.stepped(state, tasks, workers: workers)
                if state.step % 64 == 0 { try requireHonestWork() }
            }
        }
        while !workers.conclude(within: .milliseconds(100)) {
            guard signals.take() == nil, !listed.isCanceled else { return }
        }
    }
}

extension Settings {
    /// The options that determine the adapter of `bored train`.
    fileprivate func training() throws(UsageError) -> TrainingSettings {
        var own = TrainingSettings()
        let steps = try integer(.steps, in: 1...Limits.trainingStepCount)
        let epochs = try integer(.epochs, in: 1...Limits.trainingStepCount)
        guard steps == nil || epochs == nil else {
            throw UsageError("bored train takes --steps or --epochs, not both.")
        }
        own.length = steps.map { .steps($0) } ?? epochs.map { .epochs($0) } ?? own.length
        own.batchSize = try integer(.batchSize, in: 1...Limits.trainingBatchSize) ?? own.batchSize
        own.taskCount =
            try integer(.tasks, in: 1...Limits.roundTaskCount) ?? min(own.taskCount, own.batchSize)
        guard own.taskCount <= own.batchSize else {
            throw UsageError(
                "\(own.taskCount) tasks need a --batch-size of at least \(own.taskCount), because "
                    + "each takes whole examples.")
        }
        own.localStepCount = try integer(.localSteps, in: 1...Limits.localStepCount) ?? 1
        own.learningRate =
            try number(.learningRate, in: 1e-9...1).map { Float($0) } ?? own.learningRate
        own.rank = try integer(.rank, in: 1...Limits.loraRank) ?? own.rank
        own.alpha = try number(.alpha, in: 0.01...4_096).map { Float($0) } ?? Float(2 * own.rank)
        own.heldOutCount = try integer(.heldOut, in: 0...Limits.heldOutExampleCount)
        guard own.heldOutCount == nil || string(.validation) == nil else {
            throw UsageError("bored train takes --validation or --held-out, not both.")
        }
        own.seed = try seed(.seed) ?? own.seed
        own.targets = try targets() ?? own.targets
        return own
    }

    private func targets() throws(UsageError) -> Set<AdapterTarget>? {
        guard let text = string(.targets), text != "all-linear" else { return nil }
        let words = text.split { $0 == "," || $0 == " " }
        let targets = words.compactMap { word in
            AdapterTarget.allCases.first { [word, word + "_proj"].contains($0.moduleName[...]) }
        }
        guard !words.isEmpty, targets.count == words.count else {
            let names = AdapterTarget.allCases.map(\.moduleName).joined(separator: ",")
            throw UsageError("--targets takes some of \(names), not '\(text)'.")
        }
        return Set(targets)
    }
}
