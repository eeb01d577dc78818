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
        options: [.data, .json, .config])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory()).entries.filter { !$0.isTraining }
        guard !settings.wantsJSON else {
            for job in jobs { Console.line(job.json) }
            return 0
        }
        guard !jobs.isEmpty else {
            Console.note("(no job is running)")
            return 0
        }
        let rows = jobs.map { job in
            [String(job.id), job.state, job.text("module"), job.progressText, job.text("output")]
        }
        for line in columns([["id", "state", "module", "tasks", "output"]] + rows, width: nil) {
            Console.line(line)
        }
        for job in jobs where job.state == "waiting" {
            Console.note("(job \(job.id) waits, because \(job.text("reason")))")
        }
        return 0
    }
}

/// `bored job follow`: shows a detached job's messages until it ends.
enum JobFollowCommand: Command {
    static let specification = CommandSpecification(
        "job follow", "show a detached job's messages until it ends", operands: "ID",
        operandCount: 1...1, options: [.data, .config],
        notes: ["Ctrl-C leaves the job running. Otherwise the exit code is the job's."])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory())
        let first = try jobs.job(settings.operands[0])
        guard first.isDetached else {
            throw CommandError(
                "Job \(first.id) is not detached, so its messages go to its terminal.")
        }
        let log = try File(first.logPath, O_RDONLY)
        var (reporter, offset) = (ProgressReporter(.never), 0)
        defer { reporter.clear() }
        while let job = jobs[first.id], job.fields["processID"] == first.fields["processID"] {
            let bytes = try log.read(at: offset, count: 1 << 20)
            if let end = bytes.lastIndex(of: UInt8(ascii: "\n")) {
                reporter.clear()
                Console.line(String(decoding: bytes[..<end], as: UTF8.self))
                offset += end + 1
                continue
            }
            guard job.isRunning else { return Int32(job.exitCode) }
            let share = Double(job.count("doneCount")) / Double(max(1, job.count("taskCount")))
            reporter.show(share, job.progressText)
            usleep(250_000)
        }
        throw CommandError("Job \(first.id) has ended, and another has its ID now.")
    }
}

/// `bored job cancel`: stops a job.
enum JobCancelCommand: Command {
    static let specification = CommandSpecification(
        "job cancel", "stop a job, and keep its results so far", operands: "ID",
        operandCount: 1...1,
        options: [.data, .config], notes: ["The command that started the job resumes it."])

    static func run(_ settings: Settings) throws -> Int32 {
        let jobs = JobList(in: try settings.dataDirectory())
        let job = try jobs.job(settings.operands[0])
        guard job.isRunning else { throw CommandError("Job \(job.id) has already ended.") }
        try job.cancel()
        let end = SystemClock.now() + .seconds(30)
        while let current = jobs[job.id], current.isRunning,
            current.fields["processID"] == job.fields["processID"]
        {
            guard SystemClock.now() < end else {
                throw CommandError(
                    "Job \(job.id) does not respond. Its process is \(job.count("processID")).")
            }
            usleep(50_000)
        }
        Console.line("canceled job \(job.id); its results so far are in \(job.text("output"))")
        return 0
    }
}

extension JobList {
    fileprivate func job(_ word: String) throws(CommandError) -> Entry {
        guard let job = entries.first(where: { String($0.id) == word && !$0.isTraining }) else {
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
