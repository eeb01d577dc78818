import Datasets
import JSON
import Platform
import Primitives
import Tables
import TaskRunning
import TextGeneration
import TextInput
import Training
import Transformers

/// Reads the files of examples for `bored train`, and shows the user what they will teach.
struct ExampleReader {
    private let settings: Settings
    private let model: DatasetModel
    private var options: Dataset.Options
    /// How releases before 0.3.0 read the same files differently, and how to finish their runs.
    private(set) var earlierReading: [String] = []

    init(_ settings: Settings, for text: TextModel) throws(UsageError) {
        (self.settings, model) = (settings, DatasetModel(text))
        let most = min(Limits.exampleTokenCount, text.ends.shape.contextLength)
        let length = try settings.integer(.maxLength, in: 2...max(2, most)) ?? min(2_048, most)
        options = Dataset.Options(maximumLength: length)
        // The rest is for the program, the tokenizer and the adapter.
        options.byteLimit = Int(clamping: MachineMemory.allocatableByteCount) / 8 * 5
        if let name = settings.string(.format) {
            guard let format = DatasetFormat(rawValue: name) else {
                let names = DatasetFormat.allCases.map(\.rawValue).joined(separator: ", ")
                throw UsageError("--format takes one of \(names), not '\(name)'.")
            }
            options.format = format
        }
        for word in settings.list(.column) {
            let parts = word.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, Dataset.Options.fields.contains(parts[0]),
                !options.columns.contains(where: { $0.field == parts[0] })
            else {
                throw UsageError(
                    "--column takes FIELD=NAME, not '\(word)'. The fields are "
                        + Dataset.Options.fields.joined(separator: ", ") + ", each at most once.")
            }
            options.columns.append((parts[0], parts[1]))
        }
    }

    mutating func plan(_ wanted: TrainingSettings, examples paths: [String]) throws -> TrainingPlan
    {
        for path in paths where Files.isDirectory(path) { try checkSplits(in: path) }
        let (dataset, path) = try read(paths)
        preview(dataset)
        guard !settings.list(.validation).isEmpty else {
            return TrainingPlan(wanted, examples: dataset.examples, groups: dataset.groups)
        }
        let (validation, other) = try read(settings.list(.validation))
        let (heldOut, trained) = (validation.examples, Set(dataset.examples))
        let repeatedCount = heldOut.count(where: trained.contains)
        guard 2 * repeatedCount <= heldOut.count else {
            throw CommandError(
                "\(repeatedCount) of the \(counted(heldOut.count, "example")) in \(other) would "
                    + "also be trained on, so their loss would hide overfitting. Use other "
                    + "examples, or leave out --validation.")
        }
        guard validation.format != .plain || [.plain, .text].contains(dataset.format) else {
            throw CommandError(
                "\(other) is plain text, but \(path) has the format \(dataset.format). Use "
                    + "examples of the same kind.")
        }
        guard heldOut.count <= Limits.heldOutExampleCount else {
            throw CommandError(
                "\(other) has over \(Limits.heldOutExampleCount) examples. Use a part of it.")
        }
        return TrainingPlan(wanted, training: dataset.examples, heldOut: heldOut)
    }

    /// Throws if a directory holds a published data set's test split beside its training split.
    private func checkSplits(in directory: String) throws {
        let files = try InputPaths([directory], hints: options.hints).files
        func file(of splits: Substring...) -> String? {
            files.first {
                $0.dropFirst(directory.count).lowercased().split { !$0.isLetter }
                    .contains(where: splits.contains)
            }
        }
        guard let training = file(of: "train"),
            let other = file(of: "test", "validation", "valid", "val", "dev", "eval"),
            other != training
        else { return }
        throw CommandError(
            "\(other) would be trained on together with \(training). Name the files to learn.")
    }

    private mutating func read(_ paths: [String]) throws -> (Dataset, name: String) {
        let input = try InputPaths(paths, hints: options.hints)
        let (dataset, path): (Dataset, String)
        do {
            var table = try JoinedTable(
                files: input.files, omissions: input.omissions, hints: options.hints)
            path = table.name
            dataset = try Dataset(&table, model: model, options: options)
        } catch {
            throw CommandError(TerminalText.shown("\(error)"))
        }
        for line in dataset.badLines { Console.note(TerminalText.shown(line.description)) }
        let bad = counted(dataset.badLineCount, "line")
        guard dataset.badLineCount == 0 || settings.flag(.skipBadLines) else {
            throw CommandError(
                "\(bad) of \(path) can't be used. Correct the file, or add --skip-bad-lines.")
        }
        dataset.omissions.report()
        for note in dataset.notes { Console.note(TerminalText.shown(note)) }
        Console.note("(read \(counted(dataset.examples.count, "example")): \(dataset.format))")
        noteEarlierReading(of: path, pages: input.pages, hasMarks: dataset.omissions.hasInnerMarks)
        return (dataset, path)
    }

    private mutating func noteEarlierReading(of name: String, pages: [String], hasMarks: Bool) {
        if !pages.isEmpty {
            let names = Omissions.list(pages.prefix(Limits.namedOmissionCount), of: pages.count)
            earlierReading.append(
                "Releases before 0.3.0 left out \(names). To resume a run of theirs, move READMEs "
                    + "and files that start with _ out of the directory.")
        }
        if hasMarks {
            earlierReading.append(
                "Releases before 0.3.0 read the byte order marks inside \(name) as text, so only "
                    + "they can resume a run of theirs.")
        }
    }

    /// Shows the first example. In a dry run it is the output, and is never shortened.
    private func preview(_ dataset: Dataset) {
        let text = model.text(of: dataset.examples[0])
        let preview = ItemPreview(
            "example", at: dataset.start, remark: "with what is learned between « and »", text: text
        )
        guard settings.flag(.dryRun) else { return Console.note(preview.description) }
        var line = JSONLine()
        line.add("exampleCount", dataset.examples.count)
        line.add("tokenCount", dataset.examples.tokenCount)
        line.add("learnedTokenCount", dataset.examples.targetCount)
        line.add("example", text)
        Console.line(
            settings.wantsJSON ? line.text : preview.heading + "\n" + TerminalText.shown(text))
    }
}
