import Glibc
import JSON
import Platform
import Presence
import Primitives
import Store
import TaskRunning

/// `bored job list`: shows the jobs of this user.
enum JobListCommand: Command {
    static let specification = CommandSpecification(
        "job list", "show running jobs, and detached ones that have ended",
        options: [.data, .json, .config],
        notes: ["A job is a run of bored job run, batch, embed, rerank or train."])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory()).entries
        guard !settings.wantsJSON else {
            for job in jobs { Console.line(job.json) }
            return 0
        }
        guard !jobs.isEmpty else {
            Console.note("(no job is running)")
            return 0
        }
        let rows = jobs.map { job in
            [
                String(job.id), job.state, job.kind, TerminalText.shown(job.name), job.progressText,
                job.text("output"),
            ]
        }
        for line in columns(
            [["id", "state", "kind", "name", "progress", "output"]] + rows, width: nil)
        {
            Console.line(line)
        }
        for job in jobs where job.state == "waiting" {
            Console.note("(job \(job.id) waits, because \(job.text("reason")))")
        }
        return 0
    }
}

/// `bored job follow`: shows a job's progress and messages until it ends.
enum JobFollowCommand: Command {
    static let specification = CommandSpecification(
        "job follow", "show a job's progress and messages until it ends", operands: "ID",
        operandCount: 1...1, options: [.data, .json, .config],
        notes: ["Ctrl-C leaves the job running. Otherwise the exit code is the job's."])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory())
        let first = try jobs.job(settings.operands[0])
        // Other jobs print to their own terminals.
        var (log, printed) = (
            GrowingFile(path: first.logPath), GrowingFile(path: first.printedPath)
        )
        let hasPrinted = Files.byteCount(printed.path) != nil
        var reporter = ProgressReporter(first.isDetached ? .never : .growing)
        defer { reporter.clear() }
        while let job = jobs.refreshed(first) {
            try log.readNewLines { text in
                reporter.clear()
                if settings.wantsJSON { return Console.line(json(text)) }
                if hasPrinted { Console.note(text) } else { Console.line(text) }
            }
            guard job.isRunning else {
                reporter.clear()
                try printed.readNewLines { Console.line(settings.wantsJSON ? json($0) : $0) }
                if settings.wantsJSON { Console.line(job.json) }
                return Int32(clamping: job.exitCode)
            }
            let share = Double(job.count("doneCount")) / Double(max(1, job.count("taskCount")))
            reporter.show(share, job.progressText)
            usleep(250_000)
        }
        throw CommandError("Job \(first.id) has ended, and another has its ID now.")
    }

    /// A line that a job has printed, as a JSON object.
    private static func json(_ text: String) -> String {
        if (try? JSONValue(parsing: Array(text.utf8)))?.object != nil { return text }
        var line = JSONLine()
        line.add("message", text)
        return line.text
    }
}

/// A file to which another process appends lines. A missing one counts as empty.
private struct GrowingFile {
    let path: String
    var offset = 0
    var unfinished: [UInt8] = []

    mutating func readNewLines(_ body: (String) -> Void) throws {
        while Files.byteCount(path) ?? 0 > offset {
            let bytes = try File(path, O_RDONLY).read(at: offset, count: 1 << 16)
            offset += bytes.count
            for byte in bytes {
                guard byte == UInt8(ascii: "\n") else {
                    unfinished.append(byte)
                    continue
                }
                body(String(decoding: unfinished, as: UTF8.self))
                unfinished = []
            }
            Console.flush()
        }
    }
}

/// `bored job cancel`: stops a job.
enum JobCancelCommand: Command {
    static let specification = CommandSpecification(
        "job cancel", "stop a job, and keep its results so far", operands: "ID",
        operandCount: 1...1,
        options: [.data, .json, .config], notes: ["The command that started the job resumes it."])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory())
        let job = try jobs.job(settings.operands[0])
        guard job.isRunning else { throw CommandError("Job \(job.id) has already ended.") }
        try job.cancel()
        let end = SystemClock.now() + .seconds(30)
        while jobs.refreshed(job)?.isRunning == true {
            guard SystemClock.now() < end else {
                throw CommandError(
                    "Job \(job.id) does not respond. Its process is \(job.count("processID")).")
            }
            usleep(50_000)
        }
        var line = JSONLine()
        line.add("id", job.id)
        line.add("state", jobs.refreshed(job)?.state ?? "canceled")
        line.add("output", job.fields["output"]?.string ?? "")
        let kept =
            job.kind == JobKind.reranking.rawValue
            ? "" : "; its results so far are in \(job.text("output"))"
        Console.line(settings.wantsJSON ? line.text : "canceled job \(job.id)\(kept)")
        return 0
    }
}

extension JobList {
    fileprivate func job(_ word: String) throws(CommandError) -> Entry {
        let named = entries.filter { $0.isRunning && $0.name == word }
        guard named.count < 2 else {
            throw CommandError("Several jobs are named '\(word)'. Give an ID from bored job list.")
        }
        guard let job = entries.first(where: { String($0.id) == word }) ?? named.first else {
            throw CommandError("There is no job '\(word)'. See bored job list.")
        }
        return job
    }
}

extension JobList.Entry {
    fileprivate func text(_ key: String) -> String { TerminalText.shown(fields[key]?.string ?? "") }
    fileprivate func count(_ key: String) -> Int { fields[key]?.integer ?? 0 }

    fileprivate var progressText: String {
        var parts = ["\(count("doneCount")) of \(count("taskCount"))"]
        if count("failedCount") > 0 { parts.append("\(count("failedCount")) failed") }
        if state == "running", count("secondsLeft") > 0 {
            parts.append("\(durationText(seconds: count("secondsLeft"))) left")
        }
        return parts.joined(separator: ", ")
    }
}
