import Identity
import JSON
import MeshSession
import Platform
import Primitives
import Runtime
import Store

/// `bored key`: shows this node's ID and public keys.
enum KeyCommand: Command {
    static let specification = CommandSpecification(
        "key", "show this node's ID and public keys", options: [.data, .config, .json],
        notes: [
            "Without --data, this shows the installed service's, unless you run a node of your own."
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let (keys, running) = try ofService(settings) ?? of(TargetDirectory(settings))
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("id", keys.id.description)
            line.add("signingKey", keys.signingKey.description)
            line.add("agreementKey", keys.agreementKey.description)
            line.add("puzzleNonce", raw: String(keys.puzzleNonce))
            if let running { line.add("listening", running.address.description) }
            Console.line(line.text)
            return 0
        }
        Console.line("node id        \(keys.id)")
        Console.line("signing key    \(keys.signingKey) (Ed25519)")
        Console.line("agreement key  \(keys.agreementKey) (X25519)")
        Console.line(
            running.map { "running        on \($0.address), swarm \($0.swarm)" }
                ?? "running        no")
        return 0
    }

    private static func of(_ target: TargetDirectory) throws -> (PublicKeys, RunningNode?) {
        try target.change { (PublicKeys(try $0.keys()), $0.runningNode()) }
    }

    /// The installed service's public keys and node, or nil if the user means a node of their own.
    private static func ofService(_ settings: Settings) throws -> (PublicKeys, RunningNode?)? {
        guard settings.isBesideService,
            (try? settings.dataDirectory())?.runningNode() == nil
        else { return nil }
        if UserAccount.current.id == 0 {
            return try of(TargetDirectory(settings, isOfService: true))
        }
        guard let keys = PublicKeys(savedIn: Installation.path) else {
            Console.note("(This is your own key. For the installed service's, run sudo bored key.)")
            return nil
        }
        return (keys, RunningNode.ofInstalledService())
    }
}
