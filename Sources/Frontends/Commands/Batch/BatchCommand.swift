import Primitives
import Runtime
import Service
import Tensors

/// `bored batch`: answers the requests of a file.
enum BatchCommand: Command {
    static let specification = CommandSpecification(
        "batch", "answers a file of requests, as OpenAI's batches have them", operands: "INPUT",
        operandCount: 1...1,
        options: OptionSpecification.joined(
            [
                .init("output", .value("FILE"), "where the results go, a line for each request"),
                .init("at-once", .value("N"), "requests that are answered at once", standard: "16"),
                .init(
                    "model", .value("NAME"), "the model to ask, whatever the requests say"),
                .init(
                    "twice", .flag,
                    "have each answer computed by two chains that share no node, and report any "
                        + "difference"),
            ], ServiceOptions.all.filter { $0.name != "model" }),
        notes: [
            "Each line of INPUT is an object with custom_id, method, url and body. A line that",
            "can't be read is named before anything is asked. Results stand in the order in which",
            "they came. After an interruption the same command goes on where it was.",
            "exit codes: 0 answered, 1 not all, 64 a mistake in the command, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let input = settings.operands[0]
        guard let path = settings.string("output"), !path.isEmpty else {
            throw UsageError("bored batch needs --output FILE.")
        }
        let choice = BatchChoice(
            atOnce: try settings.integer("at-once", in: 1...Limits.batchAtOnceCount) ?? 16,
            isOneModel: settings.string("model") != nil, isTwice: settings.flag("twice"))
        guard !choice.isTwice || !settings.flag("alone") else {
            throw UsageError("--twice compares nodes of a mesh: leave out --alone.")
        }
        var lines = try BatchLines(path: input)
        let output = try BatchOutput(path: path)
        var plan = BatchPlan(answered: output.answered)
        while let line = try lines.next() { plan.add(line) }
        try refuse(plan, input: input, output: path)
        guard plan.openCount > 0 else {
            let failed = output.failedCount
            Console.note(BatchRunner.summary(plan.requestCount, failed: failed))
            return failed == 0 ? 0 : 1
        }
        let service = try ServiceOptions.start(settings)
        defer { service.finish() }
        let embedder = try Embedder(
            ModelStore(in: try settings.dataDirectory()), threadCount: try settings.threadCount(),
            kernels: try settings.kernels())
        defer { embedder.finish() }
        var runner = try BatchRunner(
            plan, BatchLines(path: input), output, service, embedder, signals: SignalPipe(), choice
        )
        return try runner.run()
    }

    /// Throws where something has to be put right before the first request is asked.
    private static func refuse(_ plan: BatchPlan, input: String, output: String) throws {
        if plan.problemCount > 0 {
            for problem in plan.problems { Console.note("\(input), \(problem)") }
            let count = plan.problemCount
            throw CommandError(
                "\(count) \(count == 1 ? "line" : "lines") of \(input) can't be asked, and so "
                    + "nothing was.")
        }
        guard plan.strangers.isEmpty else {
            throw CommandError(
                "\(output) has results (\(plan.strangers.count)) that \(input) does not ask "
                    + "for, or not in these words: take another --output.")
        }
        guard plan.requestCount > 0 else { throw CommandError("\(input) has no requests.") }
    }
}
