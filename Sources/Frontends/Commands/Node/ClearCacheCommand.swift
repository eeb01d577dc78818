import JSON
import Membership
import MeshNode
import MeshSession
import ModelManagement
import Platform
import Primitives
import Store

/// `bored clear-cache`: erases the KV caches that the user's computers keep of past prompts.
enum ClearCacheCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "clear-cache", "erase the cached prompts on your computers",
        options: OptionSpecification.circleVisit,
        notes: [
            "Models and saved chats stay. This data directory's key and the nodes' keys are "
                + "erased too, so new requests can't use copies of the files.",
            "The nodes also drop the requests of batches that they have yet to answer.",
            "exit codes: 0 erased, 1 files are left, or a computer has not confirmed it.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let directory = try settings.dataDirectory()
        let includesService = directory.isDefault && Installation.isPresent
        let local = Result { try CacheErasure.erase(directory, includesService: includesService) }
        let folders = [directory.path] + (includesService ? [Installation.path] : [])
        var (erased, silent) = ([String](), [String]())
        do {
            if try settings.knownPeers() != nil {
                var visit = try settings.visitCircle()
                (erased, silent) = try visit.eraseCaches(
                    local: folders.compactMap(DataDirectory.nodeID))
                try visit.leave()
            }
        } catch {
            try local.get()
            Console.note("(The cached prompts are erased on this computer, but maybe on no other.)")
            throw error
        }
        var problems: [String] = []
        if case .failure(let error) = local { problems.append("\(error)") }
        let isNamed = !erased.isEmpty && settings.askedNode(directory) != nil
        let places = (problems.isEmpty && !isNamed ? ["this computer"] : []) + erased
        var line = JSONLine()
        line.add("erased", erased)
        line.add("unconfirmed", silent)
        if settings.wantsJSON {
            Console.line(line.text)
        } else if !places.isEmpty {
            Console.line("Erased the cached prompts on \(places.joined(separator: ", ")).")
        }
        if erased.count > (isNamed ? 1 : 0), Installation.isPresent, !settings.wantsJSON {
            Console.note(
                "(On the other computers, that covers the services. What a user's commands have "
                    + "saved there needs that user's bored clear-cache.)")
        }
        if !silent.isEmpty {
            problems.append(
                "Not erased on \(silent.joined(separator: ", ")), where no node has confirmed it. "
                    + "Run bored clear-cache there, or again when it is back.")
        }
        guard problems.isEmpty else { throw CommandError(problems.joined(separator: " ")) }
        return 0
    }
}
