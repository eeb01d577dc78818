import Identity
import JSON
import MeshNode
import MeshSession
import Platform
import Primitives
import Runtime
import Store
import TaskRunning
import Tasks
import Workloads

/// `bored job run`: runs a WebAssembly program many times, on the mesh or on this computer.
enum JobRunCommand: Command {
    static let specification = CommandSpecification(
        "job run", "run a WebAssembly program many times on idle computers",
        operands: "MODULE [ARGS] [::: VALUES]...", operandCount: 1...Int.max,
        options: OptionSpecification.joined(
            [
                .init(
                    .each, .value("LIST"),
                    "run one task for each index, such as 0-255 or 1,5,10-20"),
                .init(
                    .steps, .value("N"),
                    "run N tasks in sequence; each one's output and files are the next one's inputs"
                ),
                .init(
                    .input, .value("FILE"),
                    "standard input of every task, or of the first step; - reads it from a pipe"),
                .init(.file, .list("[NAME=]PATH"), "a file or directory that the tasks can read"),
                .init(.env, .list("NAME[=VALUE]"), "an environment variable for the tasks"),
                .init(
                    .output, .value("DIR"),
                    "write each task's standard output to DIR/INDEX, and its files to "
                        + "DIR/INDEX.files"),
                .init(
                    .literal, .list("TEXT"),
                    "pass a name in braces, or an odd cell of a table, as it is"),
                .init(.dryRun, .flag, "check the job, show its first task, and stop"),
                .detach,
                .init(
                    .maxFuel, .value("N"),
                    "limit on a task's work, in WebAssembly instructions (default: 500e9)"),
                .init(.maxMemory, .value("SIZE"), "limit on a task's memory (default: 256M)"),
                .init(
                    .allowDeniedMemory, .flag,
                    "let a task succeed although an allocation has failed"),
                .init(
                    .maxOutput, .value("SIZE"),
                    "limit on a task's output and files (default: 64M)"),
                .init(.alone, .flag, "run every task on this computer, without a mesh"),
                .init(
                    .threads, .value("N"),
                    "tasks to run at once on this computer (default: one for each CPU)"),
                .peers, .swarm, .data,
                .init(
                    .wait, .value("SECONDS"),
                    "how long to wait while no node takes a task; unless given, a job "
                        + "that has started waits without limit",
                    standard: "15"),
            ], OptionSpecification.trusting.filter { !$0.name.rawValue.hasPrefix("private") },
            [.json, .config]),
        notes: [
            "MODULE is a program built for wasm32-wasi. It runs in a sandbox without a network,",
            "and receives the ARGS that follow --. As in GNU parallel, ::: starts a list of",
            "values, :::: names a file or table of them, and each combination is a task. Its",
            "values or its index follow ARGS, or replace {}, {2} and {COLUMN} in ARGS, --input,",
            "--file and --env.",
            "A job stays on this computer until you choose a mesh, where nodes started with --jobs",
            "run it. Run the same command again to compute only the missing or changed tasks.",
            "exit codes: 0 all succeeded, 1 some failed, 64 usage error, 130 interrupted.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        try ListedRun.perform(settings) { listed in
            try settings.reportingErrorsAsJSON { try runJob(settings, listed) }
        }
    }

    private static func runJob(_ settings: Settings, _ listed: ListedRun) throws -> Int32 {
        let path = settings.string(.output) ?? ""
        guard !path.isEmpty || settings.flag(.dryRun) else {
            throw UsageError("bored job run needs --output DIR.")
        }
        _ = try settings.check()
        let job = try JobPlan(settings, output: path)
        try job.preview(settings)
        guard !settings.flag(.dryRun) else { return try rehearse(job, in: path, settings) }
        let directory = try JobDirectory(path, for: job)
        var runner = try JobRunner(
            job, in: directory, recalledCount: try directory.recall(by: settings.convictions()),
            wantsJSON: settings.wantsJSON)
        guard !runner.isComplete else { return runner.finish() }
        var session = try ServiceOptions.session(settings)
        let pools = TaskPools(session)
        defer { pools.leave() }
        var peers: JobPeers?
        try pools.joinIfAllowed {
            let bootstrap = try bootstrapPeers(settings)
            peers = JobPeers(bootstrap: bootstrap, publisher: session.storeKeys.signingKey)
            session.use(bootstrap.addresses)
            session.loop.node.neighbourhoodLimit = Limits.jobWorkerCount
            return session
        }
        if peers == nil { try checkRunsHere(isAlone: session.isAlone) }
        let pool = try pools.open(for: job.base)
        defer { pool.close() }
        let module = Files.name(of: settings.operands[0])
        try listed.begin(.program, name: module, output: path)
        let patience: JobRun.Patience =
            settings.isSet(.wait) ? .never : listed.isDetached ? .always : .onceStarted
        do {
            while true {
                let ending = try runner.run(on: pool, patience: patience, status: listed.status)
                let convictions = try settings.convictions(besides: pools.convictions)
                let count = ending == .interrupted ? 0 : try directory.recall(by: convictions)
                guard count > 0 else { return runner.finish(after: ending) }
                runner = try JobRunner(
                    job, in: directory, recalledCount: count, wantsJSON: settings.wantsJSON)
            }
        } catch let error as JobError {
            throw CommandError(error, module: module, peers: peers)
        }
    }

    /// Says what a run would do.
    private static func rehearse(_ job: JobPlan, in path: String, _ settings: Settings) throws
        -> Int32
    {
        let (resumption, count) = (try JobResumption(job, in: path), job.indexes.count)
        var line = JSONLine()
        line.add("taskCount", count)
        line.add("resumedCount", resumption.doneCount)
        line.add("staleCount", resumption.staleCount)
        if settings.wantsJSON { Console.line(line.text) }
        let stale =
            resumption.staleCount == 0
            ? "" : ", and set \(counted(resumption.staleCount, "result")) aside"
        Console.note(
            "(would run \(count - resumption.doneCount) of \(counted(count, job.noun))\(stale); "
                + "nothing was written)")
        return 0
    }

    private static func bootstrapPeers(_ settings: Settings) throws -> BootstrapPeers {
        do {
            return try settings.bootstrapPeers(try settings.dataDirectory())
        } catch let error as CommandError {
            throw CommandError("\(error) To run the job on this computer, add --alone.")
        }
    }

    /// Throws if this computer lacks the sandbox for a job that has to run on it.
    private static func checkRunsHere(isAlone: Bool) throws(CommandError) {
        if let missing = WebAssemblyWorkload.missingRuntime {
            let other = isAlone ? "" : " To use other computers instead, give --peer or --join."
            throw CommandError("Cannot run the job here, because \(missing).\(other)")
        }
        if !isAlone { Console.note("(running on this computer, because no mesh was chosen)") }
    }
}

extension Settings {
    /// Runs a command that prints JSON lines. With `--json`, an error becomes the last of them.
    func reportingErrorsAsJSON(_ body: () throws -> Int32) throws -> Int32 {
        do {
            return try body()
        } catch  where wantsJSON {
            var line = JSONLine()
            line.add("error", "\(error)")
            Console.line(line.text)
            throw error
        }
    }
}
