import Identity
import JSON
import Platform
public import Primitives
public import Tasks
import Tables
public import TextInput
public import Trust
import Workloads

/// Embeds every line or row of files that may be larger than memory.
///
/// It reads the input three times: to count what is left, to compute the missing embeddings into a
/// `SequenceJournal`, and to write the output file in order.
public struct FileEmbedding {
    private struct Line {
        var row: TextRows.Row
        var text: String
        var hash: [UInt8]
        var key: SequenceJournal.Key
    }

    /// What a run is doing. It is reported often enough for the caller to interrupt it by throwing.
    public enum Phase {
        case reading
        case computing(RunProgress)
        /// So many embeddings are to be computed again, because their node has been convicted.
        case recalled(count: Int)
        /// The output file is being written, and this fraction of it is complete.
        case writing(Double)
    }

    public typealias Observer = (Phase) throws -> Void

    public var lineCount: Int { rows.count }
    /// The number of lines that an earlier run finished.
    public private(set) var resumedCount = 0
    public private(set) var truncatedCount = 0
    /// The number of lines that each worker computed.
    public private(set) var shares: [String: Int] = [:]
    private let rows: TextRows
    private let prefix: String
    private let output: String
    private let model: OpenedSequenceModel
    private let journal: SequenceJournal

    /// Throws if the input can't be read again, or if the output exists and is not from an earlier
    /// run. Unlike the initializer, this needs no model.
    public static func check(_ paths: [String], output: String) throws {
        try EmbeddingFile.check(name: output)
        try InputPaths.check(output: output, isOutside: paths)
        for path in paths
        where Files.byteCount(path) == nil && Files.owner(of: path) != nil
            && !Files.isDirectory(path)
        {
            throw DataError(
                "\(path) is not a regular file. The input is read twice, so save it to a file "
                    + "first."
            )
        }
        guard Files.byteCount(SequenceJournal.path(for: output)) == nil,
            FinishedEmbeddings(output) == nil
        else { return }
        for path in [output, EmbeddingFile.linesPath(for: output)]
        where Files.byteCount(path) != nil {
            throw OutputError.unusable(
                "\(path) already exists. Delete it, or use a different --output.")
        }
    }

    /// Opens and locks the progress file of `output`, and takes over the vectors of a finished run.
    ///
    /// - Parameter prefix: What is put before each text, as some models require.
    public init(_ rows: TextRows, prefix: String, output: String, model: OpenedSequenceModel) throws
    {
        guard rows.count <= Limits.embeddedTextCount else {
            throw DataError(
                "\(rows.name) has over \(Limits.embeddedTextCount) texts. Embed it in parts.")
        }
        (self.rows, self.prefix, self.output, self.model) = (rows, prefix, output, model)
        journal = try SequenceJournal(for: output, model: model)
        guard let finished = FinishedEmbeddings(output) else {
            if journal.recordCount == 0 { journal.authorship.remove() }
            return
        }
        var (lines, unwanted) = (try rows.reader(), try finished.keys())
        let count = unwanted.count
        while let line = try next(of: &lines, at: 0, { _ in }) { unwanted.remove(line.key) }
        guard 2 * unwanted.count <= count else {
            throw OutputError.unusable(
                "\(output) already exists, and most of it is for other texts, another model or "
                    + "another --prefix. Delete it, or use a different --output.")
        }
        try finished.copy(to: journal, dimensionCount: model.weights.outputCount)
    }

    /// Computes the missing embeddings and writes the output file.
    ///
    /// - Parameter openPool: Given whether the work is more than one task, opens the task pool. It
    ///   is not called if nothing is missing.
    public mutating func run(
        computesLocally: Bool, now: () -> Instant, openPool: (Bool) throws -> any TaskPool,
        convictions: () throws -> Convictions = { Convictions() }, observer: Observer
    ) throws {
        _ = try recall(by: convictions(), observer)
        let isLarge = try survey(observer)
        try observer(
            .computing(RunProgress(taskCount: lineCount, resumedCount: resumedCount, at: now())))
        if resumedCount < lineCount {
            let feed = SequenceFeed<SequenceJournal.Key>(
                model, pool: try openPool(isLarge), computesLocally: computesLocally)
            var missingCount = lineCount - resumedCount
            while missingCount > 0 {
                try compute(missingCount, with: feed, now: now, observer)
                missingCount = try recall(by: convictions(), observer)
            }
        }
        try writeOutput(observer)
    }

    private func recall(by convictions: Convictions, _ observer: Observer) throws -> Int {
        let count = try journal.recall(by: convictions)
        if count > 0 { try observer(.recalled(count: count)) }
        return count
    }

    /// Counts the lines that an earlier run finished. Returns whether
    /// the others amount to more than one task.
    private mutating func survey(_ observer: Observer) throws -> Bool {
        var lines = try rows.reader()
        var size = 0.0
        for index in 0..<lineCount where size <= 1 || journal.recordCount > 0 {
            guard let line = try next(of: &lines, at: index, observer) else { break }
            if try journal.vector(for: line.key) != nil
                || journal.adoptSlot(at: index, input: line.hash)
            {
                resumedCount += 1
            } else if size <= 1 {
                size += model.size(of: model.input(truncating: model.ids(ofStartOf: line.text)))
            }
        }
        return size > 1
    }

    /// Computes the embeddings that the progress file lacks.
    private mutating func compute(
        _ missingCount: Int, with feed: SequenceFeed<SequenceJournal.Key>, now: () -> Instant,
        _ observer: Observer
    ) throws {
        var lines = try rows.reader()
        var progress = RunProgress(
            taskCount: lineCount, resumedCount: max(0, lineCount - missingCount), at: now())
        var (readCount, remainingCount) = (0, missingCount)
        let earlierCount = journal.recordCount
        while readCount < lineCount || !feed.isEmpty {
            while readCount < lineCount, feed.hasRoom {
                guard let line = try next(of: &lines, at: readCount, observer) else {
                    throw OutputError.inputChanged
                }
                readCount += 1
                let isDone = try journal.vector(for: line.key) != nil
                if isDone, journal.records[line.key] ?? 0 < earlierCount { continue }
                remainingCount = max(0, remainingCount - 1)
                if isDone {
                    // The text repeats one that this run has computed.
                    progress.add(succeeded: true, at: now())
                } else {
                    feed.add(try tokens(of: line), tag: line.key, remainingCount: remainingCount)
                }
            }
            let ended = feed.next(within: TaskPools.pollInterval)
            let results = ended.compactMap { key, output in (try? output.get()).map { (key, $0) } }
            try journal.save(results, feed.authorship)
            for (_, output) in ended { _ = try output.get() }
            if !results.isEmpty { progress.add(doneCount: results.count, at: now()) }
            try observer(.computing(progress))
        }
        while !feed.conclude(within: TaskPools.pollInterval) { try observer(.computing(progress)) }
        shares = feed.shares
    }

    private mutating func tokens(of line: Line) throws -> TokenSequence {
        let ids = model.ids(ofStartOf: line.text)
        guard !ids.isEmpty else {
            throw DataError("\(line.row.location.capitalized) has no tokens. Remove it.")
        }
        let sequence = model.input(truncating: ids)
        if sequence.ids.count < ids.count { truncatedCount += 1 }
        return sequence
    }

    /// Writes the finished embeddings in order, and deletes the progress file.
    private func writeOutput(_ observer: Observer) throws {
        do {
            var file = try EmbeddingFile(
                output, rowCount: lineCount, dimensionCount: model.weights.outputCount)
            var lines = try rows.reader()
            var count = 0
            while let line = try next(of: &lines, at: count, observer) {
                guard let vector = try journal.vector(for: line.key) else {
                    throw OutputError.inputChanged
                }
                var fields = JSONLine()
                rows.identify(line.row, in: &fields)
                try file.append(vector, key: line.key, row: fields)
                count += 1
                if count % 1_024 == 0 { try observer(.writing(Double(count) / Double(lineCount))) }
            }
            guard count == lineCount else { throw OutputError.inputChanged }
            try file.finish()
            try Files.remove(journal.path)
        } catch let error as SystemError {
            throw OutputError.writeInterrupted(output, error)
        }
    }

    private func next(of lines: inout TextRows.Reader, at index: Int, _ observer: Observer) throws
        -> Line?
    {
        if index % 1_024 == 0 { try observer(.reading) }
        guard let row = try lines.next() else { return nil }
        let text = prefix + row.text
        let hash = SHA256.hash(Array(text.utf8))
        return Line(row: row, text: text, hash: hash, key: journal.key(of: hash))
    }
}
