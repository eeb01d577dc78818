import Generating
import MeshSession
import Primitives
import TaskRunning
import TextInput
import Trust

/// `bored batch`: runs a file of requests.
enum BatchCommand: Command {
    static let specification = CommandSpecification(
        "batch", "run a file of requests in OpenAI's batch format", operands: "INPUT",
        operandCount: 1...1,
        options: OptionSpecification.joined(
            [
                .init(.output, .value("FILE"), "write the results to FILE, one line per request"),
                .init(.atOnce, .value("N"), "number of concurrent requests", standard: "16"),
                .init(
                    .model, .value("NAME"), "use this model for every request"),
                .init(.twice, .flag, "the same as --check twice"),
            ], ServiceOptions.all.filter { $0.name != .model }, [.imageTokens]),
        notes: [
            "Each line of INPUT is a JSON object with custom_id, method, url and body. Invalid",
            "lines are reported before any request is sent. Results are written in order of",
            "completion. To resume after an interruption, run the same command again.",
            "exit codes: 0 all succeeded, 1 some failed, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let input = settings.operands[0]
        guard let path = settings.string(.output), !path.isEmpty else {
            throw UsageError("bored batch needs --output FILE.")
        }
        let choice = BatchChoice(
            atOnce: try settings.integer(.atOnce, in: 1...Limits.batchAtOnceCount) ?? 16,
            isOneModel: settings.string(.model) != nil, isTwice: try settings.check() == .twice)
        guard !settings.flag(.twice) || !settings.flag(.alone) else {
            throw UsageError("--twice needs a mesh and cannot be combined with --alone.")
        }
        var lines = try FileLines(path: input)
        let output = try BatchOutput(path: path)
        var plan = BatchPlan(answered: output.answered)
        while let line = try lines.next() { plan.add(line) }
        try refuse(plan, input: input, output: path)
        guard plan.openCount > 0 else {
            let failed = output.failedCount
            Console.note(BatchRunner.summary(plan.requestCount, failed: failed))
            return failed == 0 ? 0 : 1
        }
        let identity = try ClientIdentity.of(settings)
        defer { identity.leave() }
        let service = try AnswerService(try ServiceOptions.answering(settings, as: identity))
        defer { service.finish(waitsForWorkers: false) }
        var runner = try BatchRunner(
            plan, FileLines(path: input), output, service, BatchSequences(service.session),
            signals: SignalPipe(), choice
        )
        return try runner.run()
    }

    /// Throws if a batch's input or output file has a problem that must be fixed before any request
    /// is sent.
    private static func refuse(_ plan: BatchPlan, input: String, output: String) throws {
        if plan.problemCount > 0 {
            for problem in plan.problems { Console.note("\(input), \(problem)") }
            let count = plan.problemCount
            throw CommandError(
                "\(input) has \(count) invalid \(count == 1 ? "line" : "lines"), so no requests "
                    + "were sent.")
        }
        guard plan.unmatched.isEmpty else {
            throw CommandError(
                "\(output) has results (\(plan.unmatched.count)) for requests that are missing "
                    + "from \(input) or have changed. Use a different --output.")
        }
        guard plan.requestCount > 0 else { throw CommandError("\(input) has no requests.") }
    }
}
