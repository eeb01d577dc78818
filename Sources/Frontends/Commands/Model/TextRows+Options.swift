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

    /// Tells the user which columns were read, and how many rows were not.
    func report(skippedCount: Int) {
        if skippedCount > 0 { Console.note("(skipping \(counted(skippedCount, "row")))") }
        guard !textColumns.isEmpty else { return }
        let id = idColumn.map { ", with the ID in \(quoted($0))" } ?? ""
        Console.note("(reading the column \(quoted(columns: textColumns))\(id))")
    }
}
