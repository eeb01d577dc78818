import JSON
import Tables
import TextInput

extension TextRows.Layout {
    /// The options with which `bored embed` and `bored rerank` read a table.
    static let options: [OptionSpecification] = [
        .init(.column, .list("NAME"), "the column of --file with the texts (default: detected)"),
        .init(
            .idColumn, .value("NAME"), "the column to copy to the output (default: id, if any)"),
        .init(
            .format, .value("NAME"),
            "format of --file: plain, json, csv or tsv (default: detected)"),
        .init(.skipBadLines, .flag, "leave out the rows that are damaged or have no text"),
        .init(.dryRun, .flag, "check the input, show the first text, and stop"),
    ]

    init(_ settings: Settings) throws(UsageError) {
        self.init()
        // A format in the environment or a configuration file is meant for another command.
        if settings.typedNames.contains(.format), let name = settings.string(.format) {
            format = TableFormat(rawValue: name == "jsonl" ? "json" : name)
            guard format != nil else {
                throw UsageError("--format takes plain, json, csv or tsv, not '\(name)'.")
            }
        }
        (textColumns, idColumn) = (settings.list(.column), settings.string(.idColumn))
        skipsBadRows = settings.flag(.skipBadLines)
    }
}

extension TextRows {
    /// Tells the user which columns are read, what is left out, and what the first text is.
    func report(_ noun: String, prefix: String = "") {
        if !layout.textColumns.isEmpty {
            let id = layout.idColumn.map { ", with the ID in \(quoted($0))" } ?? ""
            Console.note("(reading the column \(quoted(columns: layout.textColumns))\(id))")
        }
        omissions.report()
        guard let first else { return }
        Console.note(ItemPreview(noun, at: first.location, text: prefix + first.text).description)
    }
}

extension Settings {
    /// Prints the result of a dry run of `bored embed` or `bored rerank`.
    func reportDryRun(textCount: Int, first: String) {
        var line = JSONLine()
        line.add("textCount", textCount)
        line.add("text", first)
        let sentence = "Would \(command.name) \(counted(textCount, "text")). Nothing was computed."
        Console.line(wantsJSON ? line.text : sentence)
    }
}
