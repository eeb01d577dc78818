import JSON
import MeshNode
import MeshSession
import ModelManagement
import Platform
import Store

/// `bored clear-cache`: erases the KV caches that the user's computers keep of past prompts.
enum ClearCacheCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "clear-cache", "erase the cached prompts on your computers",
        options: OptionSpecification.circleVisit,
        notes: [
            "Models and saved chats stay. This data directory's key and the nodes' keys are "
                + "erased too, so new requests can't use copies of the files.",
            "exit codes: 0 erased, 1 a computer is off or has not confirmed it.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let cache = DiskCache(in: directory)
        guard cache.eraseWithKey() else {
            throw CommandError("Can't delete \(cache.path) or its key. Check their permissions.")
        }
        var (erased, silent) = ([String](), [String]())
        if try settings.knownPeers() != nil {
            var visit = try settings.visitCircle()
            (erased, silent) = try visit.eraseCaches()
            try visit.leave()
        }
        var line = JSONLine()
        line.add("erased", erased)
        line.add("unconfirmed", silent)
        let own = erased.isEmpty || settings.askedNode(directory) == nil ? ["this computer"] : []
        let places = (own + erased).joined(separator: ", ")
        Console.line(settings.wantsJSON ? line.text : "Erased the cached prompts on \(places).")
        guard silent.isEmpty else {
            throw CommandError(
                "Not erased on \(silent.joined(separator: ", ")), where no node responds. Run "
                    + "bored clear-cache there, or again when it is back."
            )
        }
        return 0
    }
}
