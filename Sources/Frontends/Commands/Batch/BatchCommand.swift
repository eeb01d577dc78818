import APIServer
import Gateway
import Generating
import JSON
import MeshSession
import Platform
import Primitives
import Tables
import TaskRunning
import TextInput
import Trust

/// `bored batch`: runs files of requests.
enum BatchCommand: Command {
    static let specification = CommandSpecification(
        "batch", "run a file of requests in OpenAI's batch format", operands: "INPUT...",
        operandCount: 1...Int.max,
        options: OptionSpecification.joined(
            [
                .init(.output, .value("FILE"), "write the results to FILE, one line per request"),
                .init(.dryRun, .flag, "check the requests and their models, and stop"), .detach,
                .init(
                    .atOnce, .value("N"),
                    "number of concurrent requests (default: as many as the nodes can use)"),
                .init(.model, .value("NAME"), "use this model for every request of its kind"),
                .init(.record, .flag, "add a record to each response, for bored audit"),
                .init(.twice, .flag, "the same as --check twice"),
            ], ServiceOptions.all.filter { $0.name != .model }, [.imageTokens]),
        notes: [
            "Each INPUT is a file, or a directory of files, with JSON objects that have custom_id,",
            "method, url and body. Invalid lines and unknown models are reported before any",
            "request is sent. Results are written in order of completion. Run the same command",
            "again to resume, or to run requests that have failed, changed or been added.",
            "exit codes: 0 all succeeded, 1 some failed, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try ListedRun.perform(settings) { try run(settings, $0) }
    }

    private static func run(_ settings: Settings, _ listed: ListedRun) throws -> Int32 {
        let (path, isDryRun) = (settings.string(.output) ?? "", settings.flag(.dryRun))
        guard !path.isEmpty || isDryRun else {
            throw UsageError("bored batch needs --output FILE.")
        }
        let atOnce = try settings.integer(.atOnce, in: 1...Limits.batchAtOnceCount)
        let isTwice = try settings.check() == .twice
        guard !settings.flag(.twice) || !settings.flag(.alone) else {
            throw UsageError("--twice needs a mesh and cannot be combined with --alone.")
        }
        let output = try BatchOutput(path: path, isReadOnly: isDryRun)
        let input = try BatchInput(
            paths: settings.operands, excluding: [path, output.outdatedPath])
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        var answering = try ServiceOptions.answering(settings, as: identity)
        answering.runBatches(as: "batch \(Files.realPath(path))")
        let plan = try BatchPlan(input, replacement: BatchModelName(chosenIn: answering))
        try preview(plan, named: settings.operands.count == 1 ? settings.operands[0] : "The input")
        try output.recognize(plan.items.lazy.map { ($0.digest, $0.textDigest) })
        let service = try AnswerService(answering)
        defer { service.finish(waitsForWorkers: false) }
        let watch = try BatchWatch(listed)
        let client = try BatchClient(service, answering, for: .owner) {
            watch.reporter.note("(\($0))")
        }
        func recalled() throws -> Set<BatchDigest> {
            try output.recalled(by: settings.convictions(besides: service.session.convictions))
        }
        var rest = try BatchRest(plan, output, answering) { name, isNeeded in
            try client.resolve(name) { stall in
                if let stall, isDryRun || !isNeeded { throw stall }
                try watch.check(stall: stall)
            }.get()
        }
        rest.recall(try recalled())
        Console.note("(\(rest.summary))")
        guard !isDryRun else {
            for problem in plan.rejected.first { Console.note("\(problem)") }
            guard plan.rejected.count > 0 else { return 0 }
            throw CommandError("\(counted(plan.rejected.count, "request")) would fail.")
        }
        if let problem = plan.rejected.first.first {
            Console.note("(\(counted(plan.rejected.count, "request")) will fail. \(problem))")
        }
        try output.keep(only: rest.kept)
        try listed.begin(.batch, name: Files.name(of: settings.operands[0]), output: path)
        var isDone = rest.isDone
        while true {
            let runner = try BatchRunner(plan, isDone: isDone, models: rest.models, client)
            (runner.atOnce, runner.recordsDisputes) = (atOnce, isTwice)
            runner.wantsRecords = settings.flag(.record)
            try watch.run(runner, into: output)
            let count = try output.recall(try recalled())
            guard count > 0 else { return watch.finish(runner) }
            watch.reporter.note("(\(AuthorshipLog.notice(count: count)))")
            isDone = plan.items.map { output.stored[$0.digest] != nil }
        }
    }

    /// Shows the first request, or throws if the input has to be fixed before any is sent.
    private static func preview(_ plan: BatchPlan, named name: String) throws {
        plan.omissions.report()
        for problem in plan.invalid.first { Console.note("\(problem)") }
        guard plan.invalid.count == 0 else {
            throw CommandError(
                "\(name) has \(counted(plan.invalid.count, "invalid line")), so no requests were "
                    + "sent.")
        }
        guard let first = plan.first else { throw CommandError("\(name) has no requests.") }
        let text = JSONText.of(.object(first.body), isSpaced: true)
        Console.note(
            "\(ItemPreview("request", at: first.location, remark: "to \(first.url)", text: text))")
        for (name, first, count) in plan.ignored {
            let hint = nearest(to: name, among: FieldRule.honoredNames.filter { $0 != name })
            Console.note(
                "(the field \(name) is ignored in \(counted(count, "request")), first on \(first)"
                    + (hint.map { ". Did you mean \($0)?)" } ?? ")"))
        }
    }
}
