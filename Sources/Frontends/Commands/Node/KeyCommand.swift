import Identity
import JSON
import Primitives
import Store

/// `bored key`: shows this node's ID and public keys.
enum KeyCommand: Command {
    static let specification = CommandSpecification(
        "key", "show this node's ID and public keys", options: [.data, .config, .json])

    static func run(_ settings: Settings) throws -> Int32 {
        let (keys, running) = try TargetDirectory(settings).change { directory in
            (try directory.keys(), directory.runningNode())
        }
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
}
