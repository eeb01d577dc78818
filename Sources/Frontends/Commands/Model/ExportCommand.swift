import Identity
import JSON
import Platform
import Store
import Wire

/// `bored model export`: writes a stored model to a directory that `bored model import` reads.
enum ExportCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model export", "copy a model to a directory, for a backup or an offline computer",
        operands: "NAME DIR", operandCount: 2...2, options: [.data, .config, .json],
        notes: [
            "DIR must hold nothing else. Pieces that only other computers have are copied here "
                + "first. bored model import DIR restores the model, with the same digest."
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let (word, folder) = (settings.operands[0], settings.operands[1])
        let store = try settings.askedStore()
        if try store.model(named: word)?.hasOptionalPiecesToo != true {
            try settings.copyFromFleet(word, isPull: true)
        }
        guard let model = try store.model(named: word) else {
            throw CommandError("None of your computers has '\(word)'. See bored list.")
        }
        var progress = CopyProgress(of: model.manifest.name)
        do {
            defer { progress.finish() }
            let keys = try settings.dataDirectory().manifestKeys()
            try ModelExport(model, in: store).write(to: folder, keys: keys) {
                progress.show(Int($0.byteCount), of: Int($0.totalByteCount))
            }
        }
        var line = JSONLine(model.manifest)
        line.add("export", folder)
        Console.line(
            settings.wantsJSON
                ? line.text
                : "Exported \(model.manifest.name). To restore it, run: bored model import "
                    + shellQuoted(folder))
        return 0
    }
}
