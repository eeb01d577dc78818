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
            "Models and saved chats stay. Your key is erased too, so your prompts can't be "
                + "decrypted on a computer that is off now.",
            "exit codes: 0 erased, 1 a running node has not confirmed it.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let cache = DiskCache(in: directory)
        try directory.removeCacheKey()
        guard cache.erase() else {
            throw CommandError("Can't delete the files in \(cache.path). Check their permissions.")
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
        let places = erased.isEmpty ? "this computer" : erased.joined(separator: ", ")
        Console.line(settings.wantsJSON ? line.text : "Erased the cached prompts on \(places).")
        guard silent.isEmpty else {
            throw CommandError(
                "No confirmation from \(silent.joined(separator: ", ")). Try again, or there."
            )
        }
        return 0
    }
}
