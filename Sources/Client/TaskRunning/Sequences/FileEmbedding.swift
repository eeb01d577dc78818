import Glibc
import Identity
import JSON
import Platform
import Primitives
import TaskRunning
import Tasks
import Workloads

/// `bored embed --file INPUT --output FILE`: embeds every line of a file of any size.
///
/// It reads the input three times: to check it and count what is left, to compute the missing
/// embeddings into an `EmbeddingJournal`, and to write the output file in order.
struct FileEmbedding {
    /// A non-blank line of a file to embed.
    private struct Line {
        /// The line's position among the non-blank lines of the file to embed, starting at 0.
        var index: Int
        /// The line's number in the file to embed, starting at 1.
        var number: Int
        var text: String
        var hash: [UInt8]
    }

    private let input: String
    private let output: String
    private let client: SequenceClient
    private let journal: EmbeddingJournal
    private let signals: SignalPipe
    private var bar = ProgressBar()
    private var noteTime = SystemClock.now() + Limits.batchNoteInterval
    private var (lineCount, resumedCount, truncatedCount) = (0, 0, 0)

    static func run(_ settings: Settings, output: String) throws {
        guard let input = settings.string("file"), settings.string("text") == nil, input != "-",
            !output.isEmpty, output != "-"
        else {
            throw UsageError(
                "--output needs the name of a file, and --file with the name of a file that has "
                    + "one text per line. To use standard input, save it to a file first.")
        }
        var lines = try BatchLines(path: input)
        guard try lines.next() != nil else {
            throw CommandError("\(input) is empty. Give one text per line.")
        }
        guard
            Files.byteCount(output) == nil
                || Files.byteCount(EmbeddingJournal.path(for: output)) != nil
        else {
            throw CommandError("\(output) already exists. Delete it, or use a different --output.")
        }
        let client = try SequenceClient(settings, for: .embedding)
        defer { client.leave() }
        let journal = try EmbeddingJournal(
            for: output, model: client.model.program.digest,
            dimensionCount: client.model.weights.outputCount)
        var job = FileEmbedding(input, output, client, journal, try SignalPipe())
        defer {
            job.bar.clear()
            journal.removeIfEmpty()
        }
        try job.run(computesLocally: !settings.flag("peers-only"))
    }

    private init(
        _ input: String, _ output: String, _ client: SequenceClient, _ journal: EmbeddingJournal,
        _ signals: SignalPipe
    ) {
        (self.input, self.output, self.client) = (input, output, client)
        (self.journal, self.signals) = (journal, signals)
    }

    private mutating func run(computesLocally: Bool) throws {
        let isLarge = try survey()
        var shares: [String: Int] = [:]
        if resumedCount < lineCount {
            let pool = try client.openPool(isLarge: isLarge)
            shares = try compute(
                SequenceFeed(client.model, pool: pool, computesLocally: computesLocally))
        }
        try writeOutput()
        bar.clear()
        if truncatedCount > 0 {
            Console.note(
                "(truncated \(counted(truncatedCount, "line")) to "
                    + "\(client.model.weights.tokenCountMaximum) tokens)")
        }
        let parts =
            (resumedCount > 0 ? ["\(resumedCount) from an earlier run"] : [])
            + shares.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .map { "\($0.value) on \(TerminalText.shown($0.key))" }
        Console.note("(\(counted(lineCount, "embedding")): \(parts.joined(separator: ", ")))")
    }

    /// Counts the lines of a file to embed, and those that an earlier run finished. Returns whether
    /// the others amount to more than one task.
    private mutating func survey() throws -> Bool {
        var lines = try BatchLines(path: input)
        var size = 0.0
        while let line = try next(of: &lines, at: lineCount) {
            lineCount += 1
            if try journal.vector(at: line.index, text: line.hash) != nil {
                resumedCount += 1
            } else if size <= 1 {
                let model = client.model
                size += model.size(of: model.input(truncating: model.ids(of: line.text)))
            }
        }
        return size > 1
    }

    /// Computes the embeddings that the progress file lacks, and returns each worker's count.
    private mutating func compute(_ feed: SequenceFeed<(index: Int, hash: [UInt8])>) throws
        -> [String: Int]
    {
        var lines = try BatchLines(path: input)
        var progress = BatchProgress(
            requestCount: lineCount, doneCount: resumedCount, at: SystemClock.now())
        var (readCount, remainingCount) = (0, lineCount - resumedCount)
        while readCount < lineCount || !feed.isEmpty {
            while readCount < lineCount, feed.hasRoom {
                guard let line = try next(of: &lines, at: readCount) else { throw Self.changed }
                readCount += 1
                guard try journal.vector(at: line.index, text: line.hash) == nil else { continue }
                remainingCount = max(0, remainingCount - 1)
                feed.add(
                    try tokens(of: line), tag: (line.index, line.hash),
                    remainingCount: remainingCount)
            }
            for (tag, vector) in feed.next(within: TaskPools.pollInterval) {
                try journal.save(try vector.get(), at: tag.index, text: tag.hash)
                progress.addDone()
            }
            try checkSignals()
            show(progress.share, progress.words(at: SystemClock.now()))
        }
        return feed.shares
    }

    private mutating func tokens(of line: Line) throws -> TokenSequence {
        let ids = client.model.ids(of: line.text)
        guard !ids.isEmpty else {
            throw CommandError("Line \(line.number) of \(input) has no tokens. Remove it.")
        }
        let sequence = client.model.input(truncating: ids)
        if sequence.ids.count < ids.count { truncatedCount += 1 }
        return sequence
    }

    /// Writes the finished embeddings as JSON lines under a temporary name, renames that file to
    /// the output file, and deletes the progress file.
    private mutating func writeOutput() throws {
        let temporary = journal.path + ".new"
        defer { try? Files.remove(temporary) }
        do {
            let file = try File(temporary, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o600)
            var lines = try BatchLines(path: input)
            var count = 0
            while let line = try next(of: &lines, at: count) {
                guard let vector = try journal.vector(at: line.index, text: line.hash) else {
                    throw Self.changed
                }
                var object = JSONLine()
                object.add("line", line.number)
                object.add("embedding", vector)
                try file.append(object.text + "\n")
                count += 1
                if count % 1_024 == 0 { show(Double(count) / Double(lineCount), "writing") }
            }
            guard count == lineCount else { throw Self.changed }
            try file.synchronize()
            try Files.rename(temporary, to: output)
            try Files.remove(journal.path)
        } catch let error as SystemError {
            throw CommandError(
                "Cannot write to \(output): \(error.reason). Run the same command to resume.")
        }
    }

    private func next(of lines: inout BatchLines, at index: Int) throws -> Line? {
        if index % 1_024 == 0 { try checkSignals() }
        guard let line = try lines.next() else { return nil }
        guard let text = String(validating: line.bytes, as: UTF8.self) else {
            throw CommandError(
                "\(input) is not valid UTF-8 (line \(line.number)). Save it as UTF-8.")
        }
        return Line(index: index, number: line.number, text: text, hash: SHA256.hash(line.bytes))
    }

    private func checkSignals() throws(CommandError) {
        guard signals.take() != nil else { return }
        throw CommandError("Interrupted. Run the same command to resume.", exitCode: 130)
    }

    private mutating func show(_ share: Double, _ words: String) {
        if ProgressBar.isPossible {
            bar.show(share, words)
        } else if SystemClock.now() >= noteTime {
            noteTime = SystemClock.now() + Limits.batchNoteInterval
            Console.note("(\(words))")
        }
    }

    private static var changed: CommandError {
        CommandError("The input changed while it was being read. Run the same command to resume.")
    }
}
