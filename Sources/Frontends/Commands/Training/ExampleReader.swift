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

    func plan(_ wanted: TrainingSettings, examples path: String) throws -> TrainingPlan {
        let dataset = try read(path)
        preview(dataset)
        guard let other = settings.string(.validation) else {
            return TrainingPlan(wanted, examples: dataset.examples, groups: dataset.groups)
        }
        let validation = try read(other)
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

    private func read(_ path: String) throws -> Dataset {
        let dataset: Dataset
        do {
            var table = try TableReader(path: path, hints: options.hints)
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
        if dataset.badLineCount > 0 { Console.note("(skipping \(bad))") }
        for note in dataset.notes { Console.note(TerminalText.shown(note)) }
        Console.note("(read \(counted(dataset.examples.count, "example")): \(dataset.format))")
        return dataset
    }

    /// Shows the first example. In a dry run it is the output, and is never shortened.
    private func preview(_ dataset: Dataset) {
        let text = model.text(of: dataset.examples[0])
        let heading =
            "The example on line \(dataset.lines[0]), with what is learned between « and »:"
        guard settings.flag(.dryRun) else {
            let shown =
                text.count > 2_000 ? text.prefix(1_000) + " […] " + text.suffix(1_000) : text
            let lines = TerminalText.shown(shown).split(
                separator: "\n", omittingEmptySubsequences: false)
            return Console.note(([heading] + lines.map { "  | " + $0 }).joined(separator: "\n"))
        }
        var line = JSONLine()
        line.add("exampleCount", dataset.examples.count)
        line.add("tokenCount", dataset.examples.tokenCount)
        line.add("learnedTokenCount", dataset.examples.targetCount)
        line.add("example", text)
        Console.line(settings.wantsJSON ? line.text : heading + "\n" + TerminalText.shown(text))
    }
}
