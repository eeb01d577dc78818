import Checkpoints
import Circle
import JSON
import Platform
import Primitives
import Store
import Tables
import TaskRunning
import Tensors
import TextGeneration
import TextInput
import Tokenizers
import Transformers
import Wire
import Workloads

/// `bored embed`: computes the embedding of a text, or of every line of a file.
enum EmbedCommand: Command {
    static let specification = CommandSpecification(
        "embed", "compute embeddings of a text or of a file's rows", operands: "SOURCE",
        operandCount: 1...1,
        options: OptionSpecification.joined(
            ModelSource.textOptions.filter { $0.name != .file },
            [
                .files(
                    .file,
                    "read the text from FILE, or - for standard input; with --output, from "
                        + "one or more files or directories"),
                .init(
                    .output, .value("FILE"),
                    "embed each line or row of --file, and write the results to FILE: JSON lines, "
                        + "or a NumPy array if it ends in .npy"),
                .init(.prefix, .value("TEXT"), "put TEXT before each text, such as 'passage: '"),
                .init(.peersOnly, .flag, "with --output, leave the computing to other nodes"),
            ], TextRows.Layout.options, SequenceClient.options, [.detach, .json]),
        notes: [
            ModelSource.note,
            "With --output, a large file is spread over the nodes of your mesh that have the",
            "model. To resume, or to update the output after editing the input, run the same",
            "command again.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        // An output file in the environment or a configuration file is meant for another command.
        if settings.typedNames.contains(.output), let output = settings.string(.output) {
            return try ListedRun.perform(settings) { try embedRows(settings, output: output, $0) }
        }
        let (layout, paths) = (try TextRows.Layout(settings), settings.list(.file))
        let isTable = paths.contains { path in
            layout.format != .plain
                && (TableFormat.isTable(path) || !layout.textColumns.isEmpty)
        }
        let areMany = paths.count > 1 || paths.contains(where: Files.isDirectory)
        if settings.flag(.dryRun), isTable || areMany {
            return try ListedRun.perform(settings) { try embedRows(settings, output: nil, $0) }
        }
        guard !areMany, !settings.typedNames.contains(.detach) else {
            throw UsageError("Several files, a directory and --detach need --output FILE.")
        }
        guard !isTable else {
            throw CommandError(
                "\(paths[0]) is a table. To embed its rows, add --output FILE. To embed it as one "
                    + "text, add --format plain.")
        }
        try embedText(settings)
        return 0
    }

    private static func embedText(_ settings: Settings) throws {
        try settings.copyFromFleet(settings.operands[0]) { $0.kind == .embedding }
        let source = try ModelSource.open(settings.operands[0], settings)
        let kernels = try settings.kernels()
        let encoder = try source.encoder(kernels)
        let tokenizer = try Tokenizer(try source.tokenizerModel())
        let text = try (settings.string(.prefix) ?? "") + settings.text()
        var ids = try tokenizer.encodeWhole(text, addSpecial: true, parseSpecial: true)
        guard !ids.isEmpty else {
            throw CommandError("The text has no tokens for \(source.name). Try a different text.")
        }
        guard ids.allSatisfy({ $0 < encoder.shape.vocabularySize }) else {
            throw CommandError("The tokenizer of \(source.name) does not match the model.")
        }
        let limit = encoder.tokenCountMaximum
        if ids.count > limit {
            Console.note("(the text has \(ids.count) tokens; using the first \(limit))")
            ids = tokenizer.shortened(ids, to: limit)
        }
        guard !settings.flag(.dryRun) else {
            Console.note(ItemPreview("text", at: nil, text: text).description)
            return settings.reportDryRun(textCount: 1, first: text)
        }
        let pool = try ThreadPool(threadCount: try settings.threadCount())
        let vector = encoder.embed(ids, pool: pool)
        guard vector.allSatisfy(\.isFinite) else { throw NotFiniteError(model: source.name) }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("ids", ids)
            line.add("embedding", vector)
            Console.line(line.text)
        } else {
            Console.line(vector.map(\.description).joined(separator: " "))
        }
    }

    /// - Parameter output: May be nil in a dry run.
    private static func embedRows(_ settings: Settings, output: String?, _ listed: ListedRun) throws
        -> Int32
    {
        let (paths, prefix) = (settings.list(.file), settings.string(.prefix) ?? "")
        guard !paths.isEmpty, settings.string(.text) == nil, !paths.contains("-"),
            output != "", output != "-"
        else {
            throw UsageError(
                "--output needs the name of a file, and --file with the name of a file that has "
                    + "one text per line. To use standard input, save it to a file first.")
        }
        let layout = try TextRows.Layout(settings)
        if let output { try FileEmbedding.check(paths, output: output) }
        let rows = try TextRows(paths: paths, layout: layout)
        rows.report("text", prefix: prefix)
        let client = try SequenceClient(settings, for: .embedding)
        defer { client.leave() }
        guard let output, !settings.flag(.dryRun) else {
            settings.reportDryRun(textCount: rows.count, first: prefix + (rows.first?.text ?? ""))
            return 0
        }
        var embedding = try FileEmbedding(rows, prefix: prefix, output: output, model: client.model)
        try listed.begin(.embedding, name: client.model.name, output: output)
        let signals = try SignalPipe()
        var reporter = ProgressReporter(.everyMinute)
        defer { reporter.clear() }
        try embedding.run(
            computesLocally: !settings.flag(.peersOnly), now: SystemClock.now,
            openPool: client.openPool, convictions: client.convictions
        ) { phase in
            guard signals.take() == nil, !listed.isCanceled else {
                throw CommandError("Interrupted. Run the same command to resume.", exitCode: 130)
            }
            switch phase {
            case .reading: break
            case .recalled(let count): reporter.note("(\(AuthorshipLog.notice(count: count)))")
            case .computing(let progress):
                listed.status?.update(progress)
                reporter.show(
                    progress.share, progress.words(at: SystemClock.now(), showsRate: false))
            case .writing(let share): reporter.show(share, "writing")
            }
        }
        if embedding.truncatedCount > 0 {
            reporter.note(
                "(truncated \(counted(embedding.truncatedCount, "line")) to "
                    + "\(client.model.weights.tokenCountMaximum) tokens)")
        }
        var parts =
            (embedding.resumedCount > 0 ? ["\(embedding.resumedCount) from an earlier run"] : [])
            + embedding.shares.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .map { "\($0.value) on \(TerminalText.shown($0.key))" }
        let repeatedCount = embedding.shares.values.reduce(rows.count - embedding.resumedCount, -)
        if repeatedCount > 0 { parts.append("\(repeatedCount) repeated") }
        reporter.note(
            "(\(counted(embedding.lineCount, "embedding")): \(parts.joined(separator: ", ")))")
        return 0
    }
}

extension ModelSource {
    /// Loads a whole model into this process to compute text embeddings. Throws if it is not an
    /// encoder model.
    fileprivate func encoder(_ kernels: Kernels) throws -> Encoder {
        do {
            switch self {
            case .stored(let model, let store):
                let pieces = model.manifest.pieces[...model.manifest.layerCount]
                return try Encoder(
                    shape: try ModelShape(decoding: model.manifest.shape),
                    pieces: try pieces.map { try store.readPiece($0) },
                    kernels: kernels)
            case .checkpoint(let checkpoint, _):
                return try Encoder(
                    try ModelStore.builder(of: checkpoint), kernels: kernels)
            }
        } catch let error as ModelError {
            throw CommandError("Cannot use \(name): \(ModelStore.sentence(of: error)).")
        }
    }
}
