import Identity
import Platform
public import Primitives
public import Tasks
import Tables
public import TextInput
import Workloads

/// Embeds every line or row of a file of any size.
///
/// It reads the input three times: to check it and count what is left, to compute the missing
/// embeddings into an `EmbeddingJournal`, and to write the output file in order.
public struct FileEmbedding {
    /// A file of texts to embed.
    public struct Input {
        public let path: String
        public var layout: TextRows.Layout
        /// What is put before each text, as some models require.
        public let prefix: String

        public init(path: String, layout: TextRows.Layout, prefix: String) {
            (self.path, self.layout, self.prefix) = (path, layout, prefix)
        }

        fileprivate func rows() throws -> TextRows { try TextRows(path: path, layout: layout) }
    }

    private struct Line {
        /// The position among the texts to embed, starting at 0.
        var index: Int
        var row: TextRows.Row
        var text: String
        var hash: [UInt8]
    }

    /// What a run is doing. It is reported often enough for the caller to interrupt it by throwing.
    public enum Phase {
        case reading
        /// The whole input has been checked. These are its columns, and this many rows are bad.
        case checked(TextRows.Layout, skippedCount: Int)
        case computing(RunProgress)
        /// The output file is being written, and this fraction of it is complete.
        case writing(Double)
    }

    public typealias Observer = (Phase) throws -> Void

    public private(set) var lineCount = 0
    /// The number of lines that an earlier run finished.
    public private(set) var resumedCount = 0
    public private(set) var truncatedCount = 0
    /// The number of lines that each worker computed.
    public private(set) var shares: [String: Int] = [:]
    private let input: Input
    private let output: String
    private let model: OpenedSequenceModel
    private let journal: EmbeddingJournal

    /// Throws if the input has no text, or if the output exists and is not being resumed. Unlike
    /// the initializer, this needs no model.
    public static func check(_ input: Input, output: String) throws {
        try EmbeddingFile.check(name: output)
        guard Files.byteCount(input.path) != nil || Files.owner(of: input.path) == nil else {
            throw DataError(
                "\(input.path) is not a regular file. The input is read twice, so save it to a "
                    + "file first.")
        }
        var rows = try input.rows()
        guard try rows.next() != nil else {
            throw DataError("\(input.path) has no text. Give one text per line, or a table.")
        }
        guard Files.byteCount(EmbeddingJournal.path(for: output)) == nil else { return }
        for path in [output, EmbeddingFile.linesPath(for: output)]
        where Files.byteCount(path) != nil {
            throw OutputError.unusable(
                "\(path) already exists. Delete it, or use a different --output.")
        }
    }

    /// Opens and locks the progress file of `output`.
    public init(_ input: Input, output: String, model: OpenedSequenceModel) throws {
        (self.input, self.output, self.model) = (input, output, model)
        journal = try EmbeddingJournal(
            for: output, model: model.program.digest, dimensionCount: model.weights.outputCount)
    }

    /// Computes the missing embeddings and writes the output file.
    ///
    /// - Parameter openPool: Given whether the work is more than one task, opens the task pool. It
    ///   is not called if nothing is missing.
    public mutating func run(
        computesLocally: Bool, now: () -> Instant, openPool: (Bool) throws -> any TaskPool,
        observer: Observer
    ) throws {
        defer { journal.removeIfEmpty() }
        let isLarge = try survey(observer)
        if resumedCount < lineCount {
            let pool = try openPool(isLarge)
            try compute(
                SequenceFeed(model, pool: pool, computesLocally: computesLocally), now: now,
                observer)
        }
        try writeOutput(observer)
    }

    /// Counts the lines of a file to embed, and those that an earlier run finished. Returns whether
    /// the others amount to more than one task.
    private mutating func survey(_ observer: Observer) throws -> Bool {
        var lines = try input.rows()
        var size = 0.0
        while let line = try next(of: &lines, at: lineCount, observer) {
            lineCount += 1
            if try journal.vector(at: line.index, text: line.hash) != nil {
                resumedCount += 1
            } else if size <= 1 {
                size += model.size(of: model.input(truncating: model.ids(ofStartOf: line.text)))
            }
        }
        try observer(.checked(lines.layout, skippedCount: lines.skippedCount))
        return size > 1
    }

    /// Computes the embeddings that the progress file lacks.
    private mutating func compute(
        _ feed: SequenceFeed<(index: Int, hash: [UInt8])>, now: () -> Instant, _ observer: Observer
    ) throws {
        var lines = try input.rows()
        var progress = RunProgress(taskCount: lineCount, resumedCount: resumedCount, at: now())
        var (readCount, remainingCount) = (0, lineCount - resumedCount)
        while readCount < lineCount || !feed.isEmpty {
            while readCount < lineCount, feed.hasRoom {
                guard let line = try next(of: &lines, at: readCount, observer) else {
                    throw OutputError.inputChanged
                }
                readCount += 1
                guard try journal.vector(at: line.index, text: line.hash) == nil else { continue }
                remainingCount = max(0, remainingCount - 1)
                feed.add(
                    try tokens(of: line), tag: (line.index, line.hash),
                    remainingCount: remainingCount)
            }
            for (tag, vector) in feed.next(within: TaskPools.pollInterval) {
                try journal.save(try vector.get(), at: tag.index, text: tag.hash)
                progress.add(succeeded: true, at: now())
            }
            try observer(.computing(progress))
        }
        shares = feed.shares
    }

    private mutating func tokens(of line: Line) throws -> TokenSequence {
        let ids = model.ids(ofStartOf: line.text)
        guard !ids.isEmpty else {
            throw DataError("Line \(line.row.line) of \(input.path) has no tokens. Remove it.")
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
            var lines = try input.rows()
            var count = 0
            while let line = try next(of: &lines, at: count, observer) {
                guard let vector = try journal.vector(at: line.index, text: line.hash) else {
                    throw OutputError.inputChanged
                }
                try file.append(vector, of: line.row)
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

    private func next(of lines: inout TextRows, at index: Int, _ observer: Observer) throws -> Line?
    {
        if index % 1_024 == 0 { try observer(.reading) }
        guard let row = try lines.next() else { return nil }
        let text = input.prefix + row.text
        return Line(index: index, row: row, text: text, hash: SHA256.hash(Array(text.utf8)))
    }
}
